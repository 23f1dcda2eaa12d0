#!/bin/sh
# A minimal systemctl for the machines of lab.sh. It starts and stops the agent as
# proglog.service specifies, and writes the log to /var/log/proglog.
set -eu
unit=/etc/systemd/system/proglog.service
pid_file=/run/proglog.pid

value() {
  sed -n "s/^$1=//p" $unit
}

start() {
  user=$(value User)
  for directory in \
    "/var/lib/$(value StateDirectory)" \
    "/var/cache/$(value CacheDirectory)" \
    "/run/$(value RuntimeDirectory)"; do
    install -d -o "$user" -g "$user" "$directory"
  done
  # systemctl returns before the agent serves. The delay makes the next command meet that.
  # shellcheck disable=SC2046 # Environment= and ExecStart= are lists of words.
  setsid sh -c 'sleep 1; exec "$@"' start setpriv --reuid "$user" --regid "$user" --clear-groups \
    env -i PATH="$PATH" RUNTIME_DIRECTORY="/run/$(value RuntimeDirectory)" \
    $(value Environment) $(value ExecStart) < /dev/null >> /var/log/proglog 2>&1 &
  echo $! > $pid_file
}

stop() {
  kill "$(cat $pid_file)"
  while kill -0 "$(cat $pid_file)" 2> /dev/null; do sleep 0.1; done
}

case "$*" in
  "enable --now proglog" | "start proglog") start ;;
  "stop proglog") stop ;;
  "restart proglog") stop && start ;;
  *) echo "systemctl $*: unsupported command" >&2 && exit 1 ;;
esac
