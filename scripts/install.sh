#!/bin/sh
# Installs an unpacked release archive as systemd services:
#   install.sh [--wait SECONDS] [--force] [--restore BACKUPS] [FOLDER]
#   install.sh --remove
# Creates the user ledgermq, and:
#   /opt/ledgermq         the program, a link to the folder of its version
#   /etc/ledgermq         settings
#   /var/lib/ledgermq     data
# FOLDER is this machine's folder from `mqadmin init`: its files are installed, and its services enabled and started.
# A later FOLDER changes only the lines that differ from the earlier one.
# To upgrade, run install.sh from the newer archive; settings and data are kept.
#
# The script validates the new settings, waits until the cluster can do without this machine, restarts the services
# that are affected, and waits until they have caught up. It exits with 1 if any of that fails.
#   --wait SECONDS     the limit of each wait (default 120), which begins again while a broker makes progress
#   --force            restarts the services although the cluster needs them
#   --restore BACKUPS  restores each group whose first member is here from this directory or s3:// address
#   --remove           removes the services and the program, and keeps settings and data
# With DESTDIR=FOLDER, the files are installed below that folder and no user is created, which is useful for packages.
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../bin/help.sh" && help_or_version "$@"
# The service user must be able to read the program, regardless of root's umask.
umask 022
# The installed script is run through a symbolic link.
here="$(cd "$(dirname "$0")/.." && pwd -P)"
to="${DESTDIR:-}"
if [ ! -d "$here/build/launch" ] || [ -d "$here/src" ]; then
  echo "Run this in an unpacked release archive: scripts/release/archive.sh makes one." >&2
  exit 1
fi
if [ -z "$to" ] && [ "$(id -u)" != 0 ]; then
  echo "Run this as root: it makes a user and services." >&2
  exit 1
fi
hasSystemd=
if [ -z "$to" ] && [ -d /run/systemd/system ]; then hasSystemd=yes; fi
if [ "${1:-}" = --remove ]; then
  [ -z "$hasSystemd" ] ||
    echo "Stopping the services. A broker forwards for its clients until they have moved, 35 s at most."
  # removeUnit NAME: an earlier --remove may have removed it.
  removeUnit() {
    [ -e "$to/etc/systemd/system/$1" ] || return 0
    [ -z "$hasSystemd" ] || systemctl disable --now "$1"
    rm -f "$to/etc/systemd/system/$1"
  }
  # Gateways need the brokers in order to shut down, and clients need the name server to find the next leader.
  for file in "$here"/deploy/systemd/*; do
    case "$file" in *-broker.service | *-namesrv.service) ;; *) removeUnit "${file##*/}" ;; esac
  done
  for file in "$to"/etc/systemd/system/ledgermq-broker*.service; do removeUnit "${file##*/}"; done
  removeUnit ledgermq-namesrv.service
  [ -z "$hasSystemd" ] || systemctl daemon-reload
  for program in "$to"/opt/ledgermq-*; do
    [ ! -d "$program/build/launch" ] || rm -rf "$program"
  done
  rm -f "$to/opt/ledgermq"
  echo "Settings and data stay. To remove them: rm -r /etc/ledgermq /var/lib/ledgermq; userdel ledgermq"
  exit
fi

usage() { echo "Usage: install.sh [--wait SECONDS] [--force] [--restore BACKUPS] [FOLDER], or install.sh --remove" >&2 && exit 2; }
folder=
seconds=120
isForced=
backups=
while [ $# -gt 0 ]; do
  case "$1" in
    --wait) [ $# -gt 1 ] || usage; seconds="$2"; shift ;;
    --restore) [ -n "${2:-}" ] || usage; backups="$2"; shift ;;
    --force) isForced=yes ;;
    -* | '') usage ;;
    *) [ -z "$folder" ] || usage; folder="$1" ;;
  esac
  shift
done
case "$seconds" in '' | *[!0-9]*) usage ;; esac
[ -z "$backups" ] || [ -n "$folder" ] || usage

conf="$to/etc/ledgermq"
data="$to/var/lib/ledgermq"
# The files of the last FOLDER, by which the next one's changes are told from edits on this machine.
previous="$conf/.installed"
# Lists the files of the services that have not been restarted since they changed. It outlives an interrupted run.
pending="$conf/.pending"
units="$to/etc/systemd/system"
fail() { echo "$1 Nothing was installed." >&2 && exit 1; }
# member FILE: prints the group and the id of a broker's file.
member() {
  LC_ALL=C sed -n -E 's/^[^#!A-Za-z]*dLeger(Group|SelfId)[[:blank:]]*[=:][[:blank:]]*//p' "$1" |
    LC_ALL=C sed -E 's/[[:space:]]+(#.*)?$//' | tr -d "\"'" | sort | tr '\n' ' '
}
# keys FILE...: prints each key of these key files once, without spaces and byte order marks.
keys() {
  for each in "$@"; do [ ! -f "$each" ] || { cat "$each" && echo; }; done |
    LC_ALL=C tr -cd '\n!-~' | sed '/^#/d; /^$/d' | sort -u
}
if [ -n "$folder" ]; then
  for file in broker.conf environment tls.conf secrets.key; do
    [ -f "$folder/conf/$file" ] || fail "$folder has no conf/$file: name this machine's folder from mqadmin init."
  done
  # This script compares and merges lines, which it cannot do in UTF-16. systemd cannot read that either.
  for file in "$folder"/conf/*.conf "$folder"/conf/*.properties "$folder/conf/environment"; do
    for copy in "$file" "$conf/${file##*/}"; do
      [ ! -f "$copy" ] || [ "$(LC_ALL=C tr -cd '\000' <"$copy" | wc -c)" -eq 0 ] ||
        fail "$copy is in UTF-16: save it as UTF-8."
    done
  done
  ! grep -q '^ROCKETMQ_HOME=' "$folder/conf/environment" || fail "$folder was written with --inPlace."
  # A member's store is unusable under another name, or without its key.
  if [ -d "$data/store" ] && [ -f "$conf/broker.conf" ] && [ -n "$(member "$conf/broker.conf")" ]; then
    anew="To start over, run install.sh --remove, and move /etc/ledgermq and /var/lib/ledgermq away."
    [ "$(member "$conf/broker.conf")" = "$(member "$folder/conf/broker.conf")" ] ||
      fail "This machine is $(member "$conf/broker.conf")and $folder is another one's folder. $anew"
    [ -n "$({ keys "$folder/conf/secrets.key" && keys "$conf/secrets.key" "$previous/secrets.key"; } | sort | uniq -d)" ] ||
      fail "This machine is a member of a cluster with other secrets than those of $folder. $anew"
  fi
fi

# Services use this PATH, not the shell's.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# shellcheck source=bin/need-node.sh
[ -x "$here/node/bin/node" ] || . "$here/bin/need-node.sh"

# A service is known by its file. A further group on this machine has GROUP.broker.conf.
# unitOf FILE...: prints the units of these files.
unitOf() {
  for each in "$@"; do
    case "$each" in
      *.broker.conf) echo "ledgermq-broker@${each%.broker.conf}" ;;
      rmq-proxy.json) echo ledgermq-proxy ;;
      *) echo "ledgermq-${each%.*}" ;;
    esac
  done
}
# servicesIn DIRECTORY: prints the files of services that it has.
servicesIn() {
  for each in "$1/namesrv.conf" "$1/broker.conf" "$1"/*.broker.conf "$1/rmq-proxy.json" "$1/mqtt.conf" "$1/amqp.conf" \
    "$1/console.properties"; do
    [ ! -f "$each" ] || printf '%s ' "${each##*/}"
  done
}
# among WORD LIST
among() { case " $2 " in *" $1 "*) true ;; *) false ;; esac; }
isActive() { [ -n "$hasSystemd" ] && systemctl is-active --quiet "$(unitOf "$1")"; }

active=
for name in $(servicesIn "$conf"); do ! isActive "$name" || active="$active$name "; done
services="$(servicesIn "${folder:-/nonexistent}/conf")"
[ -n "$folder" ] || services="$(servicesIn "$previous")"
# The services that the last folder had. On a first installation, those of a trial: they have no accounts.
retired=
if [ -d "$previous" ]; then former="$(servicesIn "$previous")"; else former="$(servicesIn "$conf")"; fi
for name in $former; do
  if [ -n "$folder" ] && [ -e "$units/$(unitOf "$name").service" ] && ! among "$name" "$services"; then retired="$retired$name "; fi
done
# Services that were enabled by hand need the new version too.
for name in $active; do among "$name" "$services $retired" || services="$services$name "; done

# The new settings are prepared and checked in a copy. Its second copy names its own files instead of the installed ones.
umask 077
stage="$(mktemp -d)"
trap 'rm -rf "$stage"' EXIT
trap 'exit 1' HUP INT TERM
mkdir "$stage/new"
[ ! -d "$conf" ] || cp -R "$conf/." "$stage/new"

# merged NAME: prints an installed file of keys and values with the changes that FOLDER has since the last one.
merged() {
  awk '{ key = $0; isEntry = key !~ /^[ \t]*#/ && sub(/[ \t]*=.*/, "", key) }
    FILENAME == ARGV[1] { if (isEntry) before[key] = $0; next }
    FILENAME == ARGV[2] { if (isEntry) after[key] = $0; next }
    !isEntry || before[key] == after[key] { print; next }
    { if (after[key] != "") print after[key]; done[key] = 1 }
    END { for (key in after) if (after[key] != "" && after[key] != before[key] && !(key in done)) print after[key] }
  ' "$previous/$1" "$folder/conf/$1" "$conf/$1"
}
changed=
replaced=
for file in "${folder:-/nonexistent}"/conf/*; do
  name="${file##*/}"
  if [ ! -e "$file" ] || { [ -e "$conf/$name" ] && cmp -s "$file" "$previous/$name"; }; then continue; fi
  rm -rf "${stage:?}/new/$name"
  cp -R "$file" "$stage/new/$name"
  if [ -e "$conf/$name" ] && ! cmp -s "$conf/$name" "$previous/$name" && ! cmp -s "$conf/$name" "$file"; then
    case "$name" in
      *.conf | *.properties | environment) [ ! -f "$previous/$name" ] || merged "$name" >"$stage/new/$name" ;;
    esac
    replaced="$replaced$name "
  fi
  changed="$changed$name "
done
cp -R "$stage/new" "$stage/conf"
for name in $services tls.conf environment; do
  [ ! -f "$stage/new/$name" ] || LC_ALL=C sed "s|/etc/ledgermq|$stage/conf|g" "$stage/new/$name" >"$stage/conf/$name"
done
# asService PROGRAM ARGUMENT...: runs one of our programs without the variables of the operator's shell.
asService() { env -i PATH="$PATH" HOME="$data" sh "$here/bin/runserver.sh" "$@"; }
# check STEP FILE...: see src/launch/installCheck.ts.
check() { step="$1" && shift && asService installCheck "$step" "$stage" "$seconds" "$@"; }
# shellcheck disable=SC2086 # several names in one variable
[ -z "$services" ] || check valid $services || fail "Correct that${folder:+ in $folder/conf}, and run this script again."

version="ledgermq-$(sed -n 's/^  "version": "\(.*\)",*$/\1/p' "$here/package.json")"
isSameProgram=
if [ "$here" = "$to/opt/$version" ] || diff -r -q --no-dereference "$here" "$to/opt/$version" >/dev/null 2>&1; then isSameProgram=yes; fi
# Without a folder, the operator has edited the installed files, or wants the new version.
affectsAll=
if [ -z "$folder" ] || [ -z "$isSameProgram" ] || [ "$(readlink "$to/opt/ledgermq")" != "$version" ]; then affectsAll=yes; fi
for name in $changed; do
  # Servers read new certificates, keys and accounts without a restart.
  case "$name" in *.pem | *.key | plain_acl.yml) ;; *) among "$name" "$services" || affectsAll=yes ;; esac
done
due="$changed $(cat "$pending" 2>/dev/null || true)"
# The brokers divide the machine's memory, so their number affects each.
brokersIn() { echo "$1" | tr ' ' '\n' | grep 'broker\.conf$' | tr '\n' ' '; }
brokers="$(brokersIn "$services")"
[ "$brokers" = "$(brokersIn "$(servicesIn "$previous")")" ] || due="$due $brokers"
restarted=
stopping=
for name in $services; do
  if [ -n "$affectsAll" ] || among "$name" "$due" || ! among "$name" "$active"; then restarted="$restarted$name "; fi
done
for name in $active; do ! among "$name" "$restarted $retired" || stopping="$stopping$name "; done
# A trial has other accounts than the first folder, and nothing depends on it.
if [ -n "$folder" ] && [ ! -d "$previous" ] && [ -z "$(member "$conf/broker.conf" 2>/dev/null)" ]; then stopping=; fi
if [ -n "$stopping" ] && [ -z "$isForced" ]; then
  # shellcheck disable=SC2086 # several names in one variable
  check mayStop $stopping || fail "Resolve that first (see mqadmin check), or add --force to accept an outage."
fi

# Running servers keep using the folder of their version.
umask 022
mkdir -p "$to/opt" "$conf" "$units" "$data"
[ -n "$to" ] || id ledgermq >/dev/null 2>&1 ||
  useradd --system --user-group --home-dir /var/lib/ledgermq --shell /usr/sbin/nologin ledgermq
[ -n "$to" ] || chown ledgermq:ledgermq /var/lib/ledgermq
echo "$restarted" >"$pending"
if [ -z "$isSameProgram" ]; then
  rm -rf "$to/opt/$version.new"
  cp -R "$here" "$to/opt/$version.new"
  chmod -R u=rwX,go=rX "$to/opt/$version.new"
  [ -n "$to" ] || chown -R root:root "/opt/$version.new"
  rm -rf "$to/opt/$version"
  mv "$to/opt/$version.new" "$to/opt/$version"
fi
ln -sfn "$version" "$to/opt/ledgermq"

if [ -n "$folder" ]; then
  umask 077
  mkdir -p "$previous"
  for name in $changed; do
    if among "$name" "$replaced"; then
      cp "$conf/$name" "$conf/$name.before"
      echo "/etc/ledgermq/$name has changed. Its earlier content is in $name.before."
    fi
    cp -R "$stage/new/$name" "$conf/$name.new"
    # A running server reads its new key at once.
    [ -n "$to" ] || chown -R ledgermq:ledgermq "$conf/$name.new"
    mv "$conf/$name.new" "$conf/$name"
    cp -R "$folder/conf/$name" "$previous/"
  done
  # Later changes of the console's logins are made on its machine.
  users=rocketmq-console/data/users.properties
  if [ -f "$folder/$users" ] && [ ! -e "$data/$users" ]; then
    mkdir -p "$data/${users%/*}"
    cp "$folder/$users" "$data/$users"
  fi
  umask 022
fi

# keep FILE: writes standard input to a configuration file, unless the file exists.
# A machine with a FOLDER gets no samples: they would run a service without accounts.
keep() { [ -d "$previous" ] || [ -e "$conf/$1" ] || cat >"$conf/$1"; }
keep environment <<'END'
# Applies to all LedgerMQ services. Separate several name servers with ";".
NAMESRV_ADDR=127.0.0.1:9876
END
keep broker.conf <<'END'
# All keys: /opt/ledgermq/docs/reference/settings.md
brokerClusterName=DefaultCluster
brokerName=broker-a
storePathRootDir=/var/lib/ledgermq/store
# Without accounts, the servers admit only this machine. For other machines, and for a group of
# three, see /opt/ledgermq/docs/operating/production.md
END
keep namesrv.conf <<'END'
listenPort=9876
kvConfigPath=/var/lib/ledgermq/kvConfig.json
END
keep console.properties <<'END'
# Any other address needs a login: /opt/ledgermq/docs/operating/console.md
server.address=127.0.0.1
server.port=8082
END
for file in rmq-proxy.json mqtt.conf amqp.conf plain_acl.yml tools.yml; do keep "$file" <"$here/conf/$file"; done
ln -sfn /etc/ledgermq "$to/var/lib/ledgermq/conf"
cp "$here"/deploy/systemd/*.service "$units/"
# Each broker would size its buffers for the whole machine. LEDGERMQ_MEMORY_MIB in the file `environment` overrides this.
count="$(echo "$brokers" | wc -w)"
memory=
if [ "$count" -gt 1 ] && [ -r /proc/meminfo ]; then
  memory=" LEDGERMQ_MEMORY_MIB=$(awk -v count="$count" '/^MemTotal:/ { print int($2 / 1024 / count) }' /proc/meminfo)"
fi
for name in $brokers; do
  sed "s|/broker\.conf$|/$name|; s|^Environment=.*|&$memory|" "$here/deploy/systemd/ledgermq-broker.service" \
    >"$units/$(unitOf "$name").service"
done
for name in $retired; do
  [ -z "$hasSystemd" ] || systemctl disable --quiet --now "$(unitOf "$name")"
  case "$name" in *.broker.conf) rm -f "$units/$(unitOf "$name").service" "$conf/$name" ;; esac
  [ ! -e "$previous/$name" ] || echo "$(unitOf "$name") is no longer in the folder, and has stopped. Its data stays."
  rm -f "$previous/$name"
done

# The first member of a group gets the backup, and the others copy it from there.
for name in $brokers; do
  [ -n "$backups" ] || break
  first="$(sed -n 's/^dLegerPeers=\([^-]*\)-.*/\1/p' "$conf/$name")"
  grep -q "^dLegerSelfId=${first}[[:space:]]*\$" "$conf/$name" || continue
  store="$(sed -n 's/^storePathRootDir=//p' "$conf/$name" | tr -d '\r')"
  if [ -d "$store/raft" ]; then
    # This run repeats one that has failed after the restore, or an empty group has started.
    [ -e "$conf/.restored-$name" ] || { echo "$store has a log: to restore, stop all members and move their stores away." >&2 && exit 1; }
    continue
  fi
  # The operator's variables have the keys of an object store.
  ROCKETMQ_HOME="$data" NAMESRV_ADDR="$(sed -n 's/^NAMESRV_ADDR=//p' "$conf/environment" | tr -d '"\r')" \
    "$here/bin/mqadmin" restore -d "$backups" -c "$conf/$name" -y >"$stage/restored" ||
    { echo "The backup was not restored, and no service was started." >&2 && exit 1; }
  head -n 1 "$stage/restored"
  touch "$conf/.restored-$name"
done
[ -z "$to" ] || { rm "$pending" && exit; }

# The broker rewrites its file when mqadmin changes a setting. Some settings are secrets.
chown -R ledgermq:ledgermq /etc/ledgermq
chmod 750 /etc/ledgermq
[ ! -d "$data/rocketmq-console" ] || chown -R ledgermq:ledgermq "$data/rocketmq-console"
[ -z "$hasSystemd" ] || systemctl daemon-reload
if [ -z "$services" ]; then
  rm "$pending"
  echo "For a single broker, run: systemctl enable --now ledgermq-namesrv ledgermq-broker"
  echo "It has no accounts, so it serves only this machine. For others, install a folder from: mqadmin init"
  exit
fi

# shellcheck disable=SC2046,SC2086 # several names in one variable
{
  if [ -z "$hasSystemd" ]; then
    echo "The files are installed, but systemd is not running. Enable and start:" $(unitOf $services) >&2
    exit 1
  fi
  notUp() {
    echo "This machine is not ready, so do not go on to the next one. Its log: journalctl -e -u 'ledgermq-*'" >&2
    exit 1
  }
  [ -z "$folder" ] || systemctl enable --quiet $(unitOf $(servicesIn "$folder/conf"))
  if [ -n "$restarted" ]; then
    echo "Starting:" $(unitOf $restarted)
    systemctl restart $(unitOf $restarted) || notUp
  fi
  rm "$pending"
  status=0
  if among namesrv.conf "$stopping"; then goal=readyWithRoutes; else goal=ready; fi
  check "$goal" $services || status=$?
}
case "$status" in
  0)
    for name in $services; do isActive "$name" || { echo "$(unitOf "$name") has stopped." >&2 && notUp; }; done
    echo "This machine is ready."
    ;;
  3) echo "This machine is installed. When all are, run: mqadmin check" ;;
  *) notUp ;;
esac
