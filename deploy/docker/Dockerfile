# docker build -f deploy/docker/Dockerfile -t proglog .
FROM node:24-bookworm-slim AS build
WORKDIR /src
COPY . .
RUN npx --yes deno@2.9.6 task compile --output /proglog

FROM debian:12-slim
COPY --from=build /proglog /usr/local/bin/proglog
# Group 0 may write too: OpenShift and `docker run --user` choose another user ID.
RUN install -d -m 0770 -o 65532 -g 0 /var/lib/proglog \
    && install -d /etc/proglog /var/cache/proglog
ENV CONFIG_DIR=/etc/proglog \
    PROGLOG_DATA_DIR=/var/lib/proglog/data \
    PROGLOG_CACHE_DIR=/var/cache/proglog
# A self-extracting executable unpacks here, as root, so that it works for any user
# and on a read-only root file system.
RUN proglog --version && chmod -R go=rX /var/cache/proglog
USER 65532:65532
VOLUME /var/lib/proglog
EXPOSE 8400 8401/tcp 8401/udp 8402 9092
# Checks only that the agent runs, because a restart cannot restore a lost quorum.
HEALTHCHECK --start-period=5m CMD ["proglog", "status", "--check", "--live"]
ENTRYPOINT ["proglog"]
CMD ["agent"]
