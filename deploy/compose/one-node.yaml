# One durable node in place of a Kafka broker. Other services connect to kafka:29092, and
# programs on the host to localhost:9092, without TLS or a login.
#
#   docker build -f deploy/docker/Dockerfile -t proglog .
#   docker compose -f deploy/compose/one-node.yaml up -d --wait
#   docker compose -f deploy/compose/one-node.yaml exec kafka proglog status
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
    volumes:
      - data:/var/lib/proglog
    healthcheck:
      # The listeners open when the node can serve clients.
      test: [CMD, nc, -z, localhost, "9092"]
      interval: 2s
      retries: 30

volumes:
  data:
