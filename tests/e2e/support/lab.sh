#!/bin/sh
# Simulates machines for machines.ts. Each has its own IP address, host name and
# root directory, which is an overlay on the host's files. The machines exist in the
# namespaces of the `lab.sh boot` process and disappear when it exits.
set -eu
here=$(dirname "$0")
lab=/run/lab

# boot DIST DEPLOY NAME...: creates the machines and waits until stdin is closed.
# DIST contains the program, and DEPLOY is the deploy/ directory of the repository.
boot() {
  exec 3<&0
  dist=$1 deploy=$2
  shift 2
  mount -t tmpfs tmpfs /run
  mkdir -p $lab/dist $lab/deploy $lab/cache
  cp "$here/lab.sh" "$here/systemctl.sh" $lab/
  mount --bind "$dist" $lab/dist
  mount --bind "$deploy" $lab/deploy
  ip link add br0 type bridge
  ip link set br0 up
  for name; do
    ip netns add "$name"
    ip link add "$name" type veth peer name eth0 netns "$name"
    ip link set "$name" master br0 up
    ip -n "$name" address add "10.0.0.${name#log}/24" dev eth0
    ip -n "$name" link set eth0 up
    ip -n "$name" link set lo up
    install_system "$name"
  done
  echo ready
  # `wait` also reaps orphaned processes.
  cat <&3 > /dev/null &
  wait $!
}

# install_system NAME: creates a machine's root directory, with a proglog release in
# /srv/proglog and fake `ssh`, `scp` and `systemctl` commands.
install_system() {
  disk=$lab/$1
  root=$disk/root
  mkdir -p "$disk/files" "$disk/work" "$root"
  mount -t overlay -o "lowerdir=/,upperdir=$disk/files,workdir=$disk/work" lab "$root"
  mount --rbind /proc "$root/proc"
  mount --rbind /dev "$root/dev"
  mount -t tmpfs tmpfs "$root/tmp"
  mount -t tmpfs tmpfs "$root/root"
  # The machines share root's cache, so that the executable is unpacked only once.
  mkdir "$root/root/.cache"
  mount --bind $lab/cache "$root/root/.cache"
  mkdir -p "$root/srv/proglog/dist" "$root/srv/proglog/deploy"
  mount --bind $lab/dist "$root/srv/proglog/dist"
  mount --bind $lab/deploy "$root/srv/proglog/deploy"
  bin=$root/usr/local/bin
  for file in deno proglog.js; do
    [ ! -e $lab/dist/$file ] || ln -sf /srv/proglog/dist/$file "$bin/"
  done
  install -m 0755 $lab/systemctl.sh "$bin/systemctl"
  printf '#!/bin/sh\nexec nsenter --target 1 --mount --net --root %s on "$@"\n' \
    $lab/lab.sh > "$bin/ssh"
  printf '#!/bin/sh\nexec ssh "${2%%:}" "umask 077; cat > ${1##*/}" < "$1"\n' > "$bin/scp"
  chmod 0755 "$bin/ssh" "$bin/scp"
  {
    echo "127.0.0.1 localhost"
    echo "127.0.1.1 $1"
    for n in 1 2 3 4; do echo "10.0.0.$n log$n.example.net"; done
  } > "$root/etc/hosts"
}

# on HOST COMMAND...: runs a command on a machine, like ssh.
on() {
  host=${1#*@}
  path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
  case $host in
    10.* | *:*) host=${host%]} && name=log${host##*[.:]} ;;
    *) name=${host%%.*} ;;
  esac
  shift
  exec ip netns exec "$name" unshare --uts sh -c \
    'hostname "$1"; exec chroot "$2" env -i HOME=/root PATH="$3" sh -euc "cd; $4"' \
    on "$name" "$lab/$name/root" "$path" "$*"
}

# end NAME SIGNAL: sends a signal to all processes of a machine.
end() {
  ip netns pids "$1" | xargs -r kill -s "$2"
}

"$@"
