# One durable node in place of a Kafka broker. Other services connect to kafka:29092, and
# programs on the host to localhost:9092, without TLS or a login.
#
#   docker build -f deploy/docker/Dockerfile -t proglog .
#   docker compose -f deploy/compose/one-node.yaml up -d --wait
#   docker compose -f deploy/compose/one-node.yaml exec kafka proglog status
#
# The profile "console" adds the console, with logins, at https://localhost:8500. These
# commands start it, create its first administrator, and fetch the CA of its certificate:
#
#   export COMPOSE_FILE=deploy/compose/one-node.yaml COMPOSE_PROFILES=console
#   docker compose up -d --wait
#   docker compose exec kafka proglog users create admin --credential password \
#     --grant admin:cluster --grant 'all:*' --grant 'all:group:*' --grant 'all:transaction:*'
#   docker compose cp console:/etc/proglog/console-ca.pem .
#
# Import console-ca.pem in your browser as a certificate authority, or accept the browser's
# warning. To decode records, export PROGLOG_SCHEMA_REGISTRY=http://registry:8081 before
# `up`, with the address at which containers reach your registry.
services:
  kafka:
    image: proglog
    restart: unless-stopped
    read_only: true
    ports:
      - 127.0.0.1:9092:9092
    environment:
      KAFKA_LISTENERS: INNER://:29092,OUTER://:9092
      KAFKA_ADVERTISED_LISTENERS: INNER://kafka:29092,OUTER://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INNER:PLAINTEXT,OUTER:PLAINTEXT
      # The console uses this port, which requires TLS and a login.
      PROGLOG_RPC_ADDR: 0.0.0.0:8400
      PROGLOG_ADVERTISE_RPC_ADDR: kafka:8400
    volumes:
      - data:/var/lib/proglog
    healthcheck:
      # The listeners open when the node can serve clients.
      test: [CMD, nc, -z, localhost, "9092"]
      interval: 2s
      retries: 30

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
      kafka:
        condition: service_healthy
    entrypoint: [sh, -ec]
    command:
      - |
          cd /etc/proglog
          install -C -m 0444 /var/lib/proglog/data/certs/ca.pem ca.pem
          if find . -name server.pem -mtime -730 | grep -q .; then exit; fi
          CONFIG_DIR=/dev/shm/new proglog certs init --validity-days 820 > /dev/null
          install -m 0444 /dev/shm/new/ca.pem console-ca.pem
          install -o 65532 -m 0400 /dev/shm/new/server-key.pem /dev/shm/new/server.pem .
    volumes:
      - data:/var/lib/proglog:ro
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
      PROGLOG_ADDR: kafka:8400
      PROGLOG_SCHEMA_REGISTRY: ${PROGLOG_SCHEMA_REGISTRY:-}
    volumes:
      - console:/etc/proglog:ro
    healthcheck:
      test: [CMD, nc, -z, localhost, "8500"]
      interval: 2s
      retries: 30

volumes:
  console:
  data:
