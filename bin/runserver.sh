#!/bin/sh
# Runs one of LedgerMQ's programs: runserver.sh PROGRAM [ARGUMENT ...]
# PROGRAM is a name such as mqbroker or mqnamesrv: a file of build/launch without its ending.
# As in start scripts for RocketMQ, it can also be options for Java and a class. runbroker.sh does the same.
set -eu

here="$(cd "$(dirname "$(readlink -f "$0")")" && pwd)"
root="$(dirname "$here")"
export ROCKETMQ_HOME="${ROCKETMQ_HOME:-$root}"
# Programs that start others take these here: ROCKETMQ_HOME may be that of RocketMQ.
export LEDGERMQ_HOME="$root"

# Some release archives have a Node.js of their own.
if [ -x "$root/node/bin/node" ]; then PATH="$root/node/bin:$PATH"; fi
# shellcheck source=bin/need-node.sh
. "$here/need-node.sh"
# shellcheck source=bin/help.sh
. "$here/help.sh"

# tools.sh: classes that are none of our programs are examples, which tools.js has.
examples=
if [ "${1:-}" = tools ]; then examples=tools && shift; fi
while case "${1:-}" in -*) true ;; *) false ;; esac; do
  help_or_version "$1"
  # Some of them are settings for TLS.
  export JAVA_OPT_EXT="${JAVA_OPT_EXT:-} $1"
  shift
done
case "${1:-}" in
  org.apache.rocketmq.namesrv.NamesrvStartup) name=mqnamesrv ;;
  org.apache.rocketmq.broker.BrokerStartup) name=mqbroker ;;
  org.apache.rocketmq.container.BrokerContainerStartup) name=mqbrokercontainer ;;
  org.apache.rocketmq.proxy.ProxyStartup) name=mqproxy ;;
  org.apache.rocketmq.tools.command.MQAdminStartup) name=mqadmin ;;
  ?*)
    name="${examples:-$1}"
    if [ -n "$examples" ]; then set -- tools "$@"; fi
    ;;
  *)
    echo "Usage: runserver.sh PROGRAM [ARGUMENT ...]" >&2
    exit 1
    ;;
esac
shift
# After a command of mqadmin, it may be a value, such as the body of a message.
if [ "$name" = mqadmin ]; then arguments="${1:-}"; else arguments="$*"; fi
case " $arguments " in *' --version '*) help_or_version --version ;; esac
if [ ! -d "$root/build/launch" ]; then
  case " $arguments " in *' -h '* | *' --help '*)
    echo "LedgerMQ is not built yet. After \"$root/scripts/build.sh\", $name lists its options."
    echo "\"$root/docs/README.md\" leads to the guides, and to all commands and settings."
    exit 0
    ;;
  esac
  echo "LedgerMQ is not built yet: run \"$root/scripts/build.sh\" first." >&2
  exit 1
fi
program="$root/build/launch/$name.js"
if [ ! -f "$program" ]; then
  echo "LedgerMQ has no program $name." >&2
  exit 1
fi

# All are read when the process starts: set from inside the program they would come too late.
export UV_THREADPOOL_SIZE="${UV_THREADPOOL_SIZE:-8}"
# With glibc's eight arenas for each core, freed memory stays with the process: 680 instead of 500 bytes for a lite topic.
export MALLOC_ARENA_MAX="${MALLOC_ARENA_MAX:-2}"
# shellcheck source=bin/heap-options.sh
. "$here/heap-options.sh"
# shellcheck disable=SC2086 # several options in one variable, as in JAVA_OPT
set -- node $heap_options ${LEDGERMQ_NODE_OPTIONS:-} "$program" "$@"
if [ "$name" = mqbroker ]; then
  # A parent that holds the broker's ports; the options are to keep it small.
  set -- node --max-semi-space-size=1 --v8-pool-size=1 "$root/build/launch/supervisor.js" "$@"
fi
exec "$@"
