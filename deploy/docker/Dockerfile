# docker build -f deploy/docker/Dockerfile -t proglog .
FROM node:26-bookworm-slim AS build
WORKDIR /src
COPY . .
RUN npx --yes deno@2.9.6 task compile --output /proglog

FROM debian:12-slim
# Health checks that were written for Kafka's images call nc or Kafka's scripts.
RUN apt-get update && apt-get install -y --no-install-recommends netcat-openbsd \
    && rm -rf /var/lib/apt/lists/*
COPY deploy/docker/proglog-entrypoint /usr/local/bin/proglog-entrypoint
COPY deploy/docker/kafka-start /usr/local/bin/kafka-start
COPY deploy/docker/kafka-probe /usr/local/bin/kafka-probe
RUN cd /usr/local/bin \
    && for name in kafka-topics kafka-broker-api-versions kafka-cluster \
      kafka-acls kafka-configs kafka-console-consumer kafka-console-producer kafka-consumer-groups; do \
      ln -s kafka-probe $name && ln -s kafka-probe $name.sh; \
    done \
    && for name in kafka-server-start kafka-storage zookeeper-server-start; do \
      ln -s kafka-start $name && ln -s kafka-start $name.sh; \
    done \
    && ln -s kafka-probe cub && ln -s kafka-probe rpk \
    && ln -s kafka-start start-kafka.sh && ln -s kafka-start redpanda \
    && ln -s /usr/local/bin/kafka-* /usr/local/bin/start-kafka.sh /usr/local/bin/rpk /usr/bin \
    && install -d /opt/kafka /opt/bitnami/kafka /opt/bitnami/scripts/kafka /etc/kafka/docker \
    && ln -s /usr/local/bin /opt/kafka/bin && ln -s /usr/local/bin /opt/bitnami/kafka/bin
# Services and Testcontainers edit Confluent's scripts, and write files for Kafka.
RUN install -d -o 65532 -m 775 /etc/confluent/docker /etc/kafka \
      /opt/kafka/config /opt/bitnami/kafka/config \
    && for name in bash-config configure ensure; do \
      install -o 65532 -m 775 /dev/null /etc/confluent/docker/$name; \
    done
# The entry points and start scripts of Apache's, Confluent's and Bitnami's images.
RUN for path in /__cacert_entrypoint.sh /entrypoint.sh /opt/bitnami/scripts/kafka/entrypoint.sh; do \
      ln -s /usr/local/bin/proglog-entrypoint $path; \
    done \
    && for path in /etc/kafka/docker/run /etc/confluent/docker/run /etc/confluent/docker/launch \
      /run.sh /opt/bitnami/scripts/kafka/run.sh /opt/bitnami/scripts/kafka/setup.sh; do \
      ln -s /usr/local/bin/kafka-start $path; \
    done
COPY --from=build /proglog /usr/local/bin/proglog
# A new volume gets the mode of its mount point, and any user may run the container.
RUN install -d -m 1777 /var/lib/proglog /var/lib/kafka /var/lib/kafka/data \
      /bitnami /bitnami/kafka /bitnami/kafka/data /kafka \
      /tmp/kraft-combined-logs /tmp/kafka-logs \
      /var/lib/redpanda /var/lib/redpanda/data \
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
EXPOSE 8400 8401/tcp 8401/udp 8402 8500 9092
# Checks only that the agent runs, because a restart cannot restore a lost quorum.
HEALTHCHECK --start-period=5m CMD ["proglog", "status", "--check", "--live"]
ENTRYPOINT ["proglog-entrypoint"]
CMD ["agent", "--kafka-env"]
