#!/bin/sh
# Installs an unpacked release archive as systemd services: install.sh [--remove]
# Creates the user ledgermq, and:
#   /opt/ledgermq         the program, a link to the folder of its version
#   /etc/ledgermq         settings
#   /var/lib/ledgermq     data
# To upgrade, run the same command from the newer archive; settings and data are kept. They are also kept by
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
elif [ $# != 0 ]; then
  echo "Usage: install.sh [--remove]" >&2
  exit 2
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

# keep FILE: writes standard input to a configuration file, unless the file exists.
keep() { [ -e "$to/etc/ledgermq/$1" ] || cat >"$to/etc/ledgermq/$1"; }
mkdir -p "$to/etc/ledgermq" "$to/etc/systemd/system" "$to/var/lib/ledgermq"
keep environment <<'END'
# Applies to all LedgerMQ services. Separate several name servers with ";".
NAMESRV_ADDR=127.0.0.1:9876
# Logs go to the journal, not to files.
LEDGERMQ_LOG_DIR=/dev/null
# Its conf folder is /etc/ledgermq.
ROCKETMQ_HOME=/var/lib/ledgermq
END
keep broker.conf <<'END'
# All keys: /opt/ledgermq/docs/reference/settings.md
brokerClusterName=DefaultCluster
brokerName=broker-a
storePathRootDir=/var/lib/ledgermq/store
# For a group of three machines, uncomment these lines and give each its own dLegerSelfId.
#enableDLegerCommitLog=true
#dLegerGroup=broker-a
#dLegerPeers=n0-10.0.0.11:40911;n1-10.0.0.12:40911;n2-10.0.0.13:40911
#dLegerSelfId=n0
END
keep namesrv.conf <<'END'
listenPort=9876
kvConfigPath=/var/lib/ledgermq/kvConfig.json
END
keep console.properties <<'END'
# 0.0.0.0 accepts connections from anyone who can reach this machine.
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
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
echo "Edit /etc/ledgermq, then run: systemctl enable --now ledgermq-namesrv ledgermq-broker"
