# Gives the pod a stable name for /metrics and the HTTP API.
apiVersion: v1
kind: Service
metadata:
  name: tocsin
  labels:
    app.kubernetes.io/name: tocsin
spec:
  clusterIP: None
  # Metrics matter most while the job is loading or stalled.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: tocsin
  ports:
    - name: metrics
      port: 9404
      targetPort: metrics
    - name: http
      port: 8470
      targetPort: http
