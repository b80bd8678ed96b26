# A broker, a one-off service that creates the topics, the job and its server: docker compose up --build
# From the host the broker is at localhost:9094; see deploy/README.md.

services:
  broker:
    # Not 4.3.0 to 4.4.0; see docs/compatibility.md.
    image: apache/kafka:4.2.2
    ports:
      - "127.0.0.1:9094:9094"
    environment:
      KAFKA_NODE_ID: "1"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@broker:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
      KAFKA_LISTENERS: INSIDE://:9092,CONTROLLER://:9093,OUTSIDE://:9094
      KAFKA_ADVERTISED_LISTENERS: INSIDE://broker:9092,OUTSIDE://localhost:9094
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"
      # A misspelt topic should be an error, and the "topics" service creates each topic with the right settings.
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
    volumes:
      - broker:/var/lib/kafka/data
    healthcheck:
      test: ["CMD", "/opt/kafka/bin/kafka-broker-api-versions.sh", "--bootstrap-server", "localhost:9092"]
      interval: 5s
      timeout: 10s
      retries: 12
    restart: unless-stopped

  # Only this service builds the image. Two builds of one tag run concurrently and conflict.
  topics:
    build:
      context: .
      dockerfile: deploy/Dockerfile
    image: tocsin:0.10.0
    command: ["--config", "/etc/tocsin.toml", "topics"]
    volumes:
      - ./deploy/tocsin.toml:/etc/tocsin.toml:ro
    depends_on:
      broker:
        condition: service_healthy

  job:
    image: tocsin:0.10.0
    pull_policy: never
    command: ["--config", "/etc/tocsin.toml", "run"]
    # The server reads this name from the job's lock file.
    hostname: job
    volumes:
      - ./deploy/tocsin.toml:/etc/tocsin.toml:ro
      - job:/data
    # /metrics for Prometheus, /healthz and /readyz; reachable from this host only.
    ports:
      - "127.0.0.1:9404:9404"
    healthcheck:
      test: ["CMD", "python", "/opt/tocsin/healthcheck.py", "http://localhost:9404/healthz"]
      interval: 15s
      timeout: 10s
      start_period: 60s
    depends_on:
      topics:
        condition: service_completed_successfully
    # On SIGTERM the job finishes its current micro-batches; an unfinished one is rerun at the next start.
    stop_grace_period: 40s
    # After a reboot Docker ignores depends_on: the job exits and is restarted until the broker is up.
    restart: unless-stopped

  # The HTTP API and the console. It exits without a token; see deploy/README.md.
  server:
    image: tocsin:0.10.0
    pull_policy: never
    command: ["--config", "/etc/tocsin.toml", "serve", "--host", "0.0.0.0", "--allow-host", "server"]
    environment:
      - TOCSIN_TOKEN
    volumes:
      - ./deploy/tocsin.toml:/etc/tocsin.toml:ro
      - job:/data
    ports:
      - "127.0.0.1:8470:8470"
    healthcheck:
      test: ["CMD", "python", "/opt/tocsin/healthcheck.py", "http://localhost:8470/healthz"]
      interval: 15s
      timeout: 10s
      start_period: 30s
    depends_on:
      job:
        condition: service_started
    restart: unless-stopped

volumes:
  broker:
  job:
