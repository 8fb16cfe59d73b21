#!/bin/sh
# Installs an unpacked release archive as systemd services: install.sh [FOLDER | --remove]
# Creates the user ledgermq, and:
#   /opt/ledgermq         the program, a link to the folder of its version
#   /etc/ledgermq         settings
#   /var/lib/ledgermq     data
# FOLDER is this machine's folder from `mqadmin init`: its files are installed, and its services enabled and started.
# A later FOLDER changes only the lines that differ from the earlier one, and then restarts the services.
# To upgrade, run install.sh from the newer archive; settings and data are kept. They are also kept by
# --remove, which removes the services and the program. With DESTDIR=FOLDER, the files are installed below that
# folder and no user is created, which is useful for building packages.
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
if [ "${1:-}" = --remove ]; then
  hasSystemd=
  if [ -z "$to" ] && [ -d /run/systemd/system ]; then hasSystemd=yes; fi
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
  removeUnit ledgermq-broker.service
  removeUnit ledgermq-namesrv.service
  [ -z "$hasSystemd" ] || systemctl daemon-reload
  for program in "$to"/opt/ledgermq-*; do
    [ ! -d "$program/build/launch" ] || rm -rf "$program"
  done
  rm -f "$to/opt/ledgermq"
  echo "Settings and data stay. To remove them: rm -r /etc/ledgermq /var/lib/ledgermq; userdel ledgermq"
  exit
elif [ $# -gt 1 ] || case "${1:-}" in -*) true ;; *) false ;; esac; then
  echo "Usage: install.sh [FOLDER | --remove]" >&2
  exit 2
fi

conf="$to/etc/ledgermq"
data="$to/var/lib/ledgermq"
# The files of the last FOLDER, by which the next one's changes are told from edits on this machine.
previous="$conf/.installed"
folder="${1:-}"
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
if [ $# = 1 ]; then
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

# Running servers keep using the folder of their version.
version="ledgermq-$(sed -n 's/^  "version": "\(.*\)",*$/\1/p' "$here/package.json")"
mkdir -p "$to/opt"
if [ "$here" != "$to/opt/$version" ]; then
  rm -rf "$to/opt/$version.new"
  cp -R "$here" "$to/opt/$version.new"
  chmod -R u=rwX,go=rX "$to/opt/$version.new"
  [ -n "$to" ] || chown -R root:root "/opt/$version.new"
  rm -rf "$to/opt/$version"
  mv "$to/opt/$version.new" "$to/opt/$version"
fi
ln -sfn "$version" "$to/opt/ledgermq"
mkdir -p "$conf" "$to/etc/systemd/system" "$data"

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
# Servers read new certificates and keys without a restart.
start=start
isFirstFolder=
if [ -n "$folder" ]; then
  umask 077
  [ -d "$previous" ] || isFirstFolder=yes
  mkdir -p "$previous"
  for file in "$folder"/conf/*; do
    name="${file##*/}"
    if [ -e "$conf/$name" ] && cmp -s "$file" "$previous/$name"; then continue; fi
    cp -R "$file" "$conf/$name.new"
    if [ -e "$conf/$name" ] && ! cmp -s "$conf/$name" "$previous/$name" && ! cmp -s "$conf/$name" "$file"; then
      case "$name" in
        *.conf | *.properties | environment) [ ! -f "$previous/$name" ] || merged "$name" >"$conf/$name.new" ;;
      esac
      cp "$conf/$name" "$conf/$name.before"
      echo "/etc/ledgermq/$name has changed. Its earlier content is in $name.before."
    fi
    mv "$conf/$name.new" "$conf/$name"
    cp -R "$file" "$previous/"
    case "$name" in *.pem | *.key) ;; *) start=restart ;; esac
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
cp "$here"/deploy/systemd/*.service "$to/etc/systemd/system/"
[ -z "$to" ] || exit 0

id ledgermq >/dev/null 2>&1 ||
  useradd --system --user-group --home-dir /var/lib/ledgermq --shell /usr/sbin/nologin ledgermq
# The broker rewrites its file when mqadmin changes a setting. Some settings are secrets.
chown -R ledgermq:ledgermq /etc/ledgermq
chmod 750 /etc/ledgermq
chown ledgermq:ledgermq /var/lib/ledgermq
[ ! -d "$data/rocketmq-console" ] || chown -R ledgermq:ledgermq "$data/rocketmq-console"
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
if [ -z "$folder" ]; then
  if [ -d "$previous" ]; then
    echo "Restart the services to run this version, one machine at a time."
  else
    echo "For a single broker, run: systemctl enable --now ledgermq-namesrv ledgermq-broker"
    echo "It has no accounts, so it serves only this machine. For others, install a folder from: mqadmin init"
  fi
  exit
fi

services=
others=
for pair in namesrv:namesrv.conf broker:broker.conf proxy:rmq-proxy.json mqtt:mqtt.conf amqp:amqp.conf \
  console:console.properties; do
  if [ -f "$folder/conf/${pair#*:}" ]; then
    services="$services ledgermq-${pair%:*}"
  else
    others="$others ledgermq-${pair%:*}"
  fi
done
if [ ! -d /run/systemd/system ]; then
  echo "The files are installed, but systemd is not running. Enable and start:$services" >&2
  exit 1
fi
# shellcheck disable=SC2086 # several names in one variable
{
  # The services of an earlier trial have no accounts.
  [ -z "$isFirstFolder" ] || [ -z "$others" ] || systemctl disable --quiet --now $others
  systemctl enable --quiet $services
  systemctl "$start" $services
}
echo "Started:$services. When all machines are installed, run: mqadmin check"
