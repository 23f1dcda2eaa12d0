# Three nodes that tolerate the failure of one. Other services connect to
# kafka-1:29092,kafka-2:29092,kafka-3:29092, and programs on the host to
# localhost:9092,localhost:9093,localhost:9094, without TLS or a login. The nodes use
# mutual TLS with each other.
#
#   docker build -f deploy/docker/Dockerfile -t proglog .
#   docker compose -f deploy/compose/three-nodes.yaml up -d --wait
#   docker compose -f deploy/compose/three-nodes.yaml exec kafka-1 proglog status
#
# The profile "console" adds the console, with logins, at https://localhost:8500. These
# commands start it, create its first administrator, and fetch the CA of its certificate:
#
#   export COMPOSE_FILE=deploy/compose/three-nodes.yaml COMPOSE_PROFILES=console
#   docker compose up -d --wait
#   docker compose exec kafka-1 proglog users create admin --credential password \
#     --grant admin:cluster --grant 'all:*' --grant 'all:group:*' --grant 'all:transaction:*'
#   docker compose cp console:/etc/proglog/console-ca.pem .
#
# Import console-ca.pem in your browser as a certificate authority, or accept the browser's
# warning. To decode records, export PROGLOG_SCHEMA_REGISTRY=http://registry:8081 before
# `up`, with the address at which containers reach your registry.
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

  # Copies the cluster's CA certificate for the console, and creates the console's own
  # certificate, for another name too if you add --host NAME and delete the volume "console".
  # Its CA signs nothing else, because the key is discarded. macOS accepts at most 825 days,
  # so an `up` after 730 days replaces both.
  console-certs:
    image: proglog
    profiles: [console]
    user: "0"
    read_only: true
    network_mode: none
    depends_on:
      certs:
        condition: service_completed_successfully
    entrypoint: [sh, -ec]
    command:
      - |
          cd /etc/proglog
          install -C -m 0444 /var/lib/proglog/ca.pem ca.pem
          if find . -name server.pem -mtime -730 | grep -q .; then exit; fi
          CONFIG_DIR=/dev/shm/new proglog certs init --validity-days 820 > /dev/null
          install -m 0444 /dev/shm/new/ca.pem console-ca.pem
          install -o 65532 -m 0400 /dev/shm/new/server-key.pem /dev/shm/new/server.pem .
    volumes:
      - certs:/var/lib/proglog:ro
      - console:/etc/proglog

  # The console has no access of its own. Each person acts with their own grants.
  console:
    image: proglog
    profiles: [console]
    restart: unless-stopped
    read_only: true
    depends_on:
      console-certs:
        condition: service_completed_successfully
    command: [console, --login, --listen, 0.0.0.0, --port, "8500"]
    ports:
      - 127.0.0.1:8500:8500
    environment:
      PROGLOG_ADDR: kafka-1:8400,kafka-2:8400,kafka-3:8400
      PROGLOG_SCHEMA_REGISTRY: ${PROGLOG_SCHEMA_REGISTRY:-}
    volumes:
      - console:/etc/proglog:ro
    healthcheck:
      test: [CMD, nc, -z, localhost, "8500"]
      interval: 2s
      retries: 30

volumes:
  ca:
  certs:
  console:
  data-1:
  data-2:
  data-3:
