# docker build -f deploy/docker/Dockerfile -t proglog .
FROM node:24-bookworm-slim AS build
WORKDIR /src
COPY . .
RUN npx --yes deno@2.9.6 task compile --output /proglog

FROM debian:12-slim
# Health checks that were written for Kafka's images call nc or Kafka's scripts.
RUN apt-get update && apt-get install -y --no-install-recommends netcat-openbsd \
    && rm -rf /var/lib/apt/lists/*
COPY deploy/docker/kafka-probe /usr/local/bin/kafka-probe
RUN for name in kafka-topics kafka-broker-api-versions kafka-cluster; do \
      ln -s kafka-probe /usr/local/bin/$name && ln -s kafka-probe /usr/local/bin/$name.sh; \
    done && ln -s kafka-probe /usr/local/bin/cub \
    && install -d /opt/kafka /opt/bitnami/kafka \
    && ln -s /usr/local/bin /opt/kafka/bin && ln -s /usr/local/bin /opt/bitnami/kafka/bin
COPY --from=build /proglog /usr/local/bin/proglog
# A new volume gets the mode of its mount point, and any user may run the container.
RUN install -d -m 1777 /var/lib/proglog /var/lib/kafka /var/lib/kafka/data \
      /bitnami /bitnami/kafka /bitnami/kafka/data /kafka \
      /tmp/kraft-combined-logs /tmp/kafka-logs \
    && install -d /etc/proglog /var/cache/proglog
# Group 0 may write to the volumes that Kafka's images have created.
RUN echo proglog:x:65532:65532::/:/usr/sbin/nologin >> /etc/passwd \
    && echo proglog:x:65532: >> /etc/group && sed -i s/^root:x:0:/\&proglog/ /etc/group
# Commands find the agent through /dev/shm, which is writable even with a read-only root.
ENV CONFIG_DIR=/etc/proglog \
    PROGLOG_DATA_DIR=/var/lib/proglog/data \
    PROGLOG_CACHE_DIR=/var/cache/proglog \
    XDG_RUNTIME_DIR=/dev/shm
# A self-extracting executable unpacks here, as root, so that it works for any user
# and on a read-only root file system.
RUN proglog --version && chmod -R go=rX /var/cache/proglog
USER 65532
VOLUME /var/lib/proglog
EXPOSE 8400 8401/tcp 8401/udp 8402 9092
# Checks only that the agent runs, because a restart cannot restore a lost quorum.
HEALTHCHECK --start-period=5m CMD ["proglog", "status", "--check", "--live"]
ENTRYPOINT ["proglog"]
CMD ["agent", "--kafka-env"]
