apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tocsin
  labels:
    app.kubernetes.io/name: tocsin
spec:
  # A second pod would fence the first; ../kubernetes-standby runs it as a standby. To scale, add cores.
  replicas: 1
  serviceName: tocsin
  # With the default policy, a pod that never becomes ready blocks the update that would fix it.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: tocsin
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tocsin
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: job
          image: tocsin:0.10.0
          args: [run]
          env:
            # A variable, so that "kubectl exec tocsin-0 -- tocsin status" finds the settings too.
            - name: TOCSIN_CONFIG
              value: /etc/tocsin/tocsin.toml
          ports:
            - name: metrics
              containerPort: 9404
          # /healthz responds while kernels compile and subscriptions load, so this covers only the first checks.
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 15
            timeoutSeconds: 10
            failureThreshold: 4
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
          # One core for each task of job.master, and one for the driver. The memory limit includes the mapped index.
          # There is no CPU limit, because throttling adds latency.
          resources:
            requests: {cpu: "3", memory: 6Gi}
            limits: {memory: 6Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: settings, mountPath: /etc/tocsin, readOnly: true}
            - {name: kafka, mountPath: /etc/tocsin-kafka, readOnly: true}
        # The HTTP API and the console. They are in the job's pod because they read its volume.
        - name: server
          image: tocsin:0.10.0
          args: [serve, --host, 0.0.0.0, --allow-host, tocsin]
          env:
            - name: TOCSIN_CONFIG
              value: /etc/tocsin/tocsin.toml
            - name: TOCSIN_TOKEN
              valueFrom:
                secretKeyRef: {name: tocsin-server, key: token}
          ports:
            - name: http
              containerPort: 8470
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 24
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 15
            timeoutSeconds: 10
            failureThreshold: 4
          # The list of firing alerts needs memory for the alert state.
          resources:
            requests: {cpu: 250m, memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: settings, mountPath: /etc/tocsin, readOnly: true}
            - {name: kafka, mountPath: /etc/tocsin-kafka, readOnly: true}
      volumes:
        - name: settings
          configMap:
            name: tocsin-settings
        - name: kafka
          secret:
            secretName: tocsin-kafka
            defaultMode: 288 # 0440
            items:
              - {key: username, path: username}
              - {key: password, path: password}
              - {key: ca.pem, path: ca.pem}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
