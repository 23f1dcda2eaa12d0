# docker build -f deploy/docker/Dockerfile -t proglog .
#
# Every command runs on the builder's platform, and the last stage only copies files.
# A build for another architecture therefore needs no emulator.

# `deno task release:publish` replaces this stage with the files of the release.
FROM --platform=$BUILDPLATFORM docker.io/library/node:26-bookworm-slim AS program
ARG TARGETARCH
WORKDIR /src
COPY . .
RUN npx --yes "deno@$(cat .dvmrc)" run -A scripts/release/image_files.ts linux-$TARGETARCH /rootfs

FROM --platform=$BUILDPLATFORM docker.io/library/debian:12-slim AS system
ARG TARGETARCH
WORKDIR /rootfs
RUN install -d etc usr/bin usr/local/bin && install -d -m 1777 tmp
# Health checks that were written for Kafka's images call nc or Kafka's scripts.
# Vulnerability scanners find unpacked packages in status.d.
RUN dpkg --add-architecture $TARGETARCH && apt-get update && cd /tmp \
    && apt-get download netcat-openbsd:$TARGETARCH libbsd0:$TARGETARCH \
    && install -d /rootfs/var/lib/dpkg/status.d \
    && for package in *.deb; do \
      dpkg-deb --extract $package /rootfs \
      && dpkg-deb --field $package > /rootfs/var/lib/dpkg/status.d/${package%%_*} || exit; \
    done \
    && mv /rootfs/bin/nc.openbsd /rootfs/usr/bin/nc && rmdir /rootfs/bin \
    && ln -s nc /rootfs/usr/bin/netcat
COPY deploy/docker/proglog-entrypoint deploy/docker/kafka-start deploy/docker/kafka-probe usr/local/bin/
RUN cd usr/local/bin \
    && for name in kafka-topics kafka-broker-api-versions kafka-cluster \
      kafka-acls kafka-configs kafka-console-consumer kafka-console-producer kafka-consumer-groups; do \
      ln -s kafka-probe $name && ln -s kafka-probe $name.sh; \
    done \
    && for name in kafka-server-start kafka-storage zookeeper-server-start; do \
      ln -s kafka-start $name && ln -s kafka-start $name.sh; \
    done \
    && ln -s kafka-probe cub && ln -s kafka-probe rpk \
    && ln -s kafka-start start-kafka.sh && ln -s kafka-start redpanda \
    && for name in kafka-* start-kafka.sh rpk; do \
      ln -s /usr/local/bin/$name /rootfs/usr/bin; \
    done
RUN install -d opt/kafka opt/bitnami/kafka opt/bitnami/scripts/kafka etc/kafka/docker \
    && ln -s /usr/local/bin opt/kafka/bin && ln -s /usr/local/bin opt/bitnami/kafka/bin
# Services and Testcontainers edit Confluent's scripts, and write files for Kafka.
RUN install -d -o 65532 -m 775 etc/confluent/docker etc/kafka \
      opt/kafka/config opt/bitnami/kafka/config \
    && for name in bash-config configure ensure; do \
      install -o 65532 -m 775 /dev/null etc/confluent/docker/$name; \
    done
# The entry points and start scripts of Apache's, Confluent's and Bitnami's images.
RUN for path in /__cacert_entrypoint.sh /entrypoint.sh /opt/bitnami/scripts/kafka/entrypoint.sh; do \
      ln -s /usr/local/bin/proglog-entrypoint .$path; \
    done \
    && for path in /etc/kafka/docker/run /etc/confluent/docker/run /etc/confluent/docker/launch \
      /run.sh /opt/bitnami/scripts/kafka/run.sh /opt/bitnami/scripts/kafka/setup.sh; do \
      ln -s /usr/local/bin/kafka-start .$path; \
    done
# A new volume gets the mode of its mount point, and any user may run the container.
RUN for path in /var/lib/proglog /var/lib/kafka /var/lib/kafka/data \
      /bitnami /bitnami/kafka /bitnami/kafka/data /kafka \
      /tmp/kraft-combined-logs /tmp/kafka-logs \
      /var/lib/redpanda /var/lib/redpanda/data ; do \
      install -d -m 1777 .$path; \
    done \
    && install -d etc/proglog
# Group 0 may write to the volumes that Kafka's images have created.
RUN cp /etc/passwd /etc/group etc \
    && echo proglog:x:65532:65532::/:/usr/sbin/nologin >> etc/passwd \
    && echo proglog:x:65532: >> etc/group && sed -i s/^root:x:0:/\&proglog/ etc/group

# Without the explicit platform, buildah 1.28 would keep that of the previous stage.
FROM --platform=$TARGETPLATFORM docker.io/library/debian:12-slim
COPY --from=system /rootfs /
COPY --from=program --chown=0:0 /rootfs /
# Commands find the agent through /dev/shm, which is writable even with a read-only root.
ENV CONFIG_DIR=/etc/proglog \
    PROGLOG_DATA_DIR=/var/lib/proglog/data \
    XDG_RUNTIME_DIR=/dev/shm \
    DENO_NO_UPDATE_CHECK=1
USER 65532
VOLUME /var/lib/proglog
EXPOSE 8400 8401/tcp 8401/udp 8402 8500 9092
# Checks only that the agent runs, because a restart cannot restore a lost quorum.
HEALTHCHECK --start-period=5m CMD ["proglog", "status", "--check", "--live"]
ENTRYPOINT ["proglog-entrypoint"]
CMD ["agent", "--kafka-env"]
