# Three nodes that tolerate the failure of one. Other services connect to
# kafka-1:29092,kafka-2:29092,kafka-3:29092, and programs on the host to
# localhost:9092,localhost:9093,localhost:9094, without TLS or a login. The nodes use
# mutual TLS with each other.
#
#   docker build -f deploy/docker/Dockerfile -t proglog .
#   docker compose -f deploy/compose/three-nodes.yaml up -d --wait
#   docker compose -f deploy/compose/three-nodes.yaml exec kafka-1 proglog status
x-node: &node
  image: proglog
  restart: unless-stopped
  read_only: true
  depends_on:
    certs:
      condition: service_completed_successfully
  healthcheck:
    # The listeners open when the node can serve clients.
    test: [CMD, nc, -z, localhost, "9092"]
    interval: 2s
    retries: 30

x-environment: &environment
  PROGLOG_BOOTSTRAP_EXPECT: "3"
  PROGLOG_JOIN: kafka-1,kafka-2,kafka-3
  KAFKA_LISTENERS: INNER://:29092,OUTER://:9092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INNER:PLAINTEXT,OUTER:PLAINTEXT

services:
  # Creates a CA and certificates for ten years, once. The CA's key stays in the volume
  # "ca", which no node mounts.
  certs:
    image: proglog
    user: "0"
    read_only: true
    network_mode: none
    entrypoint: [sh, -ec]
    command:
      - |
          proglog certs init --if-not-exists --validity-days 3650 \
            --host kafka-1 --host kafka-2 --host kafka-3
          cd /etc/proglog
          ls | grep -v ca-key.pem | xargs install -C -o 65532 -m 0400 -t /var/lib/proglog
    volumes:
      - ca:/etc/proglog
      - certs:/var/lib/proglog

  kafka-1:
    <<: *node
    hostname: kafka-1
    ports:
      - 127.0.0.1:9092:9092
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: INNER://kafka-1:29092,OUTER://localhost:9092
    volumes:
      - certs:/etc/proglog:ro
      - data-1:/var/lib/proglog

  kafka-2:
    <<: *node
    hostname: kafka-2
    ports:
      - 127.0.0.1:9093:9092
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: INNER://kafka-2:29092,OUTER://localhost:9093
    volumes:
      - certs:/etc/proglog:ro
      - data-2:/var/lib/proglog

  kafka-3:
    <<: *node
    hostname: kafka-3
    ports:
      - 127.0.0.1:9094:9092
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: INNER://kafka-3:29092,OUTER://localhost:9094
    volumes:
      - certs:/etc/proglog:ro
      - data-3:/var/lib/proglog

volumes:
  ca:
  certs:
  data-1:
  data-2:
  data-3:
