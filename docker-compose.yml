# Two Kafka clusters and a whole fleet on one machine: three controllers, three workers. See docs/install.md.
#
#   docker compose up -d --build
#   docker compose --profile monitoring up -d    # adds Prometheus and Grafana; see docs/operations.md#monitoring
#   docker compose --profile audit up -d         # adds the audit, which keeps comparing both clusters
#
# The fleet uses mutual TLS, because every account of a Linux host can reach the addresses of containers. The brokers have no
# authentication. Ports are published only on 127.0.0.1: the brokers on SOURCE_PORT (19092) and TARGET_PORT (29092), the metrics
# of controllers on 7411 to 7413 and of workers on 7421 to 7423, Grafana on 3000 and Prometheus on 9090.
#
# REPLISOME_IMAGE, KAFKA_IMAGE, PROMETHEUS_IMAGE and GRAFANA_IMAGE select other images. Without a container registry, run
# deploy/local-images.sh and set KAFKA_IMAGE=replisome-kafka:local. Pass the same --profile to `down` as to `up`.
# docker-compose 1.29 works too. deploy/try.sh tests this fleet, and needs jq.

x-kafka: &kafka
  # Without access to a registry, deploy/local-images.sh builds an image that takes the same variables.
  image: ${KAFKA_IMAGE:-apache/kafka:4.4.0}
  init: true
  stop_grace_period: 30s
  restart: unless-stopped
  healthcheck:
    # The broker opens this port when it can answer requests.
    test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/9092"]
    interval: 3s
    timeout: 3s
    retries: 5
    start_period: 60s

x-kafka-environment: &kafka-environment
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_NODE_ID: "1"
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@127.0.0.1:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: INSIDE://:9092,HOST://:9094,CONTROLLER://127.0.0.1:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
  KAFKA_LOG_DIRS: /var/lib/kafka/data
  # One broker is the whole cluster.
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
  KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1"
  KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"
  KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR: "1"
  KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: "1"
  # Replisome creates the target's topics, with the source's partitions and settings.
  KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
  KAFKA_HEAP_OPTS: -Xms512m -Xmx512m

x-replisome: &replisome
  image: ${REPLISOME_IMAGE:-replisome:latest}
  init: true
  stop_grace_period: 30s
  restart: unless-stopped
  depends_on:
    certificates: {condition: service_completed_successfully}
  healthcheck:
    # One HTTP request in plain bash: the image has no curl.
    test:
      - CMD
      - bash
      - -c
      - >-
        exec 3<>"/dev/tcp/127.0.0.1/$${REPLISOME_HTTP_LISTEN##*:}"
        && printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3 && read -r answer <&3 && [[ $$answer == *' 200 '* ]]
    interval: 3s
    timeout: 3s
    retries: 5
    start_period: 30s

x-controller: &controller
  <<: *replisome
  # The container's REPLISOME_TLS names the operator's certificate.
  entrypoint: ["env", "REPLISOME_TLS=/tls/controller", "replisome"]
  command: ["controller", "run"]

x-worker: &worker
  <<: *replisome
  command: ["worker", "run"]
  volumes: ["worker-tls:/tls/worker:ro"]

x-controller-environment: &controller-environment
  REPLISOME_DATA_DIR: /var/lib/replisome
  REPLISOME_LISTEN: 0.0.0.0:7401
  REPLISOME_HTTP_LISTEN: 0.0.0.0:7411
  # Read only at the first start; use the same value on all controllers.
  REPLISOME_INITIAL_MEMBERS: 1=controller-1:7401,2=controller-2:7401,3=controller-3:7401
  REPLISOME_HTTP_INSECURE: "true"
  # For `docker compose exec controller-1 replisome …`.
  REPLISOME_TLS: /tls/operator
  REPLISOME_CONTROLLERS: &controllers controller-1:7401,controller-2:7401,controller-3:7401

x-worker-environment: &worker-environment
  REPLISOME_CONTROLLERS: *controllers
  REPLISOME_HTTP_LISTEN: 0.0.0.0:7421
  REPLISOME_LANES: "2"
  REPLISOME_MEMORY: 96MiB
  REPLISOME_HTTP_INSECURE: "true"
  REPLISOME_TLS: /tls/worker

services:
  source:
    <<: *kafka
    hostname: source
    environment:
      <<: *kafka-environment
      CLUSTER_ID: cmVwbGlzb21lLXNvdXJjZQ
      KAFKA_ADVERTISED_LISTENERS: INSIDE://source:9092,HOST://127.0.0.1:${SOURCE_PORT:-19092}
    volumes: ["source:/var/lib/kafka/data"]
    ports: ["127.0.0.1:${SOURCE_PORT:-19092}:9094"]

  target:
    <<: *kafka
    hostname: target
    environment:
      <<: *kafka-environment
      CLUSTER_ID: cmVwbGlzb21lLXRhcmdldA
      KAFKA_ADVERTISED_LISTENERS: INSIDE://target:9092,HOST://127.0.0.1:${TARGET_PORT:-29092}
    volumes: ["target:/var/lib/kafka/data"]
    ports: ["127.0.0.1:${TARGET_PORT:-29092}:9094"]

  # Creates the certificates at the first start, and discards the key of their CA.
  certificates:
    image: ${REPLISOME_IMAGE:-replisome:latest}
    build:
      context: .
      dockerfile: deploy/Dockerfile
    # New volumes belong to root.
    user: "0"
    network_mode: none
    entrypoint: ["sh", "-ec"]
    command:
      - |
        [ ! -e /tls/operator/tls.key ] || exit 0
        cd "$$(mktemp -d -p /dev/shm)"
        replisome tls init --ttl 3650d . controller/all 'worker/*' operator/admin
        for role in controller worker operator; do
          install -o replisome -g replisome -m 0600 "$$role"/*/* "/tls/$$role"
        done
    volumes: ["controller-tls:/tls/controller", "worker-tls:/tls/worker", "operator-tls:/tls/operator"]

  controller-1:
    <<: *controller
    environment:
      <<: *controller-environment
      REPLISOME_NODE_ID: "1"
      REPLISOME_ADVERTISE: controller-1:7401
    volumes: ["controller-1:/var/lib/replisome", "controller-tls:/tls/controller:ro", "operator-tls:/tls/operator:ro"]
    ports: ["127.0.0.1:7411:7411"]

  controller-2:
    <<: *controller
    environment:
      <<: *controller-environment
      REPLISOME_NODE_ID: "2"
      REPLISOME_ADVERTISE: controller-2:7401
    volumes: ["controller-2:/var/lib/replisome", "controller-tls:/tls/controller:ro", "operator-tls:/tls/operator:ro"]
    ports: ["127.0.0.1:7412:7411"]

  controller-3:
    <<: *controller
    environment:
      <<: *controller-environment
      REPLISOME_NODE_ID: "3"
      REPLISOME_ADVERTISE: controller-3:7401
    volumes: ["controller-3:/var/lib/replisome", "controller-tls:/tls/controller:ro", "operator-tls:/tls/operator:ro"]
    ports: ["127.0.0.1:7413:7411"]

  worker-1:
    <<: *worker
    environment:
      <<: *worker-environment
      REPLISOME_ID: worker-1
    ports: ["127.0.0.1:7421:7421"]

  worker-2:
    <<: *worker
    environment:
      <<: *worker-environment
      REPLISOME_ID: worker-2
    ports: ["127.0.0.1:7422:7421"]

  worker-3:
    <<: *worker
    environment:
      <<: *worker-environment
      REPLISOME_ID: worker-3
    ports: ["127.0.0.1:7423:7421"]

  audit:
    <<: *replisome
    profiles: [audit]
    command: ["verify", "--follow", "--state-dir", "/var/lib/replisome"]
    environment:
      REPLISOME_CONTROLLERS: *controllers
      REPLISOME_TLS: /tls/operator
    volumes: ["audit:/var/lib/replisome", "operator-tls:/tls/operator:ro"]
    # It serves no HTTP. The controllers report when it stops.
    healthcheck:
      disable: true

  prometheus:
    profiles: [monitoring]
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.5.0}
    restart: unless-stopped
    volumes:
      - ./deploy/monitoring/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./deploy/monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    profiles: [monitoring]
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.1.0}
    restart: unless-stopped
    depends_on: [prometheus]
    environment:
      # Everybody may look without a login.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/replisome/fleet.json
    volumes:
      - ./deploy/monitoring/grafana/datasources.yml:/etc/grafana/provisioning/datasources/replisome.yml:ro
      - ./deploy/monitoring/grafana/dashboards.yml:/etc/grafana/provisioning/dashboards/replisome.yml:ro
      - ./deploy/monitoring/dashboards:/etc/grafana/dashboards/replisome:ro
    ports: ["127.0.0.1:3000:3000"]

volumes:
  audit:
  prometheus:
  source:
  target:
  controller-1:
  controller-2:
  controller-3:
  controller-tls:
  worker-tls:
  operator-tls:
