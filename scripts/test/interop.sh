#!/usr/bin/env bash
# Runs scenarios with RocketMQ's official clients against a dedicated cluster, and prints TAP:
#   scripts/test/interop.sh [--group G] [--client java-VERSION|go|all] [OPTION ...]
#                                       the Java and Go remoting clients: test/programs/interop/remoting; needs a JDK and Maven, or Go
#   scripts/test/interop.sh --acl [...] the same with access control: all Java clients sign their requests
#   scripts/test/interop.sh --access    JMS, MQTT, gRPC and remoting clients of two teams, with TLS: test/programs/interop/access; a minute
#   scripts/test/interop.sh --pop       POP with RocketMQ's 5.3.3 client, and RocketMQ's own proxy with a gRPC client behind it:
#                                       test/programs/interop/pop; needs a JDK and Maven, takes three minutes
#   scripts/test/interop.sh --grpc [java|go|nodejs|python|rust ...]
#                                       the newest gRPC clients of these languages behind our own proxy: test/programs/interop/grpc; needs
#                                       the languages' own tools, takes five minutes, and records its results in test/programs/interop/results
#   scripts/test/interop.sh --pop ours  the gRPC client of --pop behind our own proxy; two minutes
#   scripts/test/interop.sh --lite [TITLE]
#                                       lite topics with the gRPC client 5.2.2 behind our own proxy: test/programs/interop/lite; two minutes
#   scripts/test/interop.sh --mqtt [CASE ...]
#                                       Eclipse Paho's interoperability suite for MQTT: test/programs/interop/mqtt; needs Python 3, and Git
#                                       unless PAHO_TESTING names a clone of it; takes four minutes
#   scripts/test/interop.sh --hivemq [CASE ...]
#                                       HiveMQ's MQTT client: test/programs/interop/mqtt/hivemq; needs a JDK and Maven, takes a minute
#   scripts/test/interop.sh --jms [CASE ...]
#                                       Apache Qpid JMS 2.8.0 and 1.13.0: test/programs/interop/jms; needs a JDK and Maven, takes four minutes.
#                                       The case "speed" prints messages a second
#   scripts/test/interop.sh --restart --mqtt|--hivemq|--jms [CASE ...]
#                                       the same, but the gateway is restarted after half of the cases. HiveMQ's client and
#                                       Qpid JMS also send and receive through a restart; Paho's test clients cannot reconnect
#   scripts/test/interop.sh --streams   a word count with RocketMQ Streams 1.1.0, with a restart in between: test/programs/interop/streams;
#                                       needs a JDK and Maven, takes two minutes
#   scripts/test/interop.sh --readers [flink|spark|rust ...]
#                                       the connectors of Flink and Spark, and rocketmq-client-rust, through a failover, a restore and
#                                       a recreated topic: test/programs/interop/readers; needs Maven, Git and a JDK 8 in JAVA8_HOME, or Cargo
#   scripts/test/interop.sh --suite 4.9.7|5.3.3 [CLASS ...]
#                                       RocketMQ's own integration tests: test/programs/interop/suite; needs a JDK and Maven, takes ten minutes
#   scripts/test/interop.sh --examples 4.9.8|5.3.3|go [NAME]
#                                       RocketMQ's own example programs, unmodified: test/programs/interop/examples. Port 9876 is in
#                                       their sources: a network of its own is made for them where that is allowed (root, on
#                                       Linux), else that port must be free here
# The cluster uses its own ports and data directory: PORT_OFFSET, by default 20500.
set -eu
# shellcheck source=bin/help.sh
. "$(dirname "$0")/../../bin/help.sh" && help_or_version "$@"
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

if [ "${1:-}" = --readers ]; then
  scripts/build.sh --all
  exec node build/test/programs/interop/readers/main.js "${@:2}"
fi
if [ "${1:-}" = --restart ]; then
  shift
  case "${1:-}" in
    --mqtt | --hivemq) gateway=mqtt ;;
    --jms) gateway=amqp ;;
    *) echo "--restart needs --mqtt, --hivemq or --jms." >&2 && exit 2 ;;
  esac
  export RESTART_GATEWAY="'$PWD/scripts/fast-try.sh' restart $gateway >&2"
fi
if [[ "${1:-}" =~ ^--(acl|access|pop|jms|hivemq|lite|streams|suite)$ ]]; then
  if ! command -v java >/dev/null 2>&1 || ! command -v mvn >/dev/null 2>&1; then
    echo "The Java scenarios need java and mvn on the PATH." >&2
    exit 2
  fi
elif [ "${1:-}" = --mqtt ]; then
  if [ -z "${PAHO_TESTING:-}" ]; then
    PAHO_TESTING="$(mktemp -d)"
    trap 'rm -rf "$PAHO_TESTING"' EXIT
    git clone -q https://github.com/eclipse-paho/paho.mqtt.testing "$PAHO_TESTING"
    git -C "$PAHO_TESTING" checkout -q 9d7bb80bb8b9d9cfc0b52f8cb4c1916401281103
    paho_cloned="$PAHO_TESTING"
  fi
elif [ "${1:-}" = --examples ]; then
  # Nothing can be downloaded from inside that network namespace.
  if [ -z "${EXAMPLES_APART:-}" ]; then test/programs/interop/examples/run.sh "${2:-}" --build; fi
  if [ -z "${EXAMPLES_APART:-}" ] && unshare --net true 2>/dev/null; then
    EXAMPLES_APART=1 exec unshare --net "$0" "$@"
  fi
  if [ -n "${EXAMPLES_APART:-}" ]; then ip link set lo up; fi
fi
export PORT_OFFSET="${PORT_OFFSET:-20500}"
if [ "${1:-}" = --access ]; then
  scripts/build.sh
  exec test/programs/interop/access/run.sh
fi
namesrv="127.0.0.1:$((9876 + PORT_OFFSET))"
try="scripts/fast-try.sh"

trap '$try clean >/dev/null; rm -rf "${paho_cloned:-}"' EXIT
$try clean >/dev/null
$try start >&2
if [ "${1:-}" = --acl ]; then
  for port in 30911 30921 30931; do
    bin/mqadmin updateBrokerConfig -n "$namesrv" -b "127.0.0.1:$((port + PORT_OFFSET))" -k aclEnable -v true >&2
  done
  $try restart >&2
  # The sample account in conf/plain_acl.yml that has all permissions.
  set -- --access-key rocketmq2 --secret-key 12345678 --group acl,basic,consume,delay "${@:2}"
fi
proxy_port="$((8081 + PORT_OFFSET))"
if [ "${1:-}" = --pop ]; then
  if [ "${2:-}" = ours ]; then $try start proxy >&2; fi
  test/programs/interop/pop/run.sh "$namesrv" "$proxy_port" \
    "'$PWD/$try' kill \"\$BROKER_ADDR\"" "'$PWD/$try' start \"\$BROKER_ADDR\"" "${2:-}"
  exit
fi
if [ "${1:-}" = --grpc ]; then
  $try start proxy >&2
  scripts/build.sh --all
  test/programs/interop/grpc/run.sh "$namesrv" "127.0.0.1:$proxy_port" "${@:2}"
  exit
fi
# The caller appends the topic name.
export MAKE_KEYED="'$PWD/bin/mqadmin' updateTopic -n $namesrv -c RaftCluster -a +order.by=KEY -t"
if [ "${1:-}" = --mqtt ]; then
  $try start mqtt >&2
  test/programs/interop/mqtt/suite.py "$PAHO_TESTING" "$((1883 + PORT_OFFSET))" "${@:2}"
  exit
fi
if [ "${1:-}" = --hivemq ]; then
  $try start mqtt >&2
  test/programs/interop/mqtt/hivemq/run.sh "$((1883 + PORT_OFFSET))" "${@:2}"
  exit
fi
if [ "${1:-}" = --jms ]; then
  $try start amqp >&2
  KILL_LEADER="'$PWD/$try' kill leader" KILL_GATEWAY="'$PWD/$try' kill amqp; '$PWD/$try' start amqp" \
    test/programs/interop/jms/run.sh "$((5672 + PORT_OFFSET))" "$namesrv" "${@:2}"
  exit
fi
if [ "${1:-}" = --streams ]; then
  test/programs/interop/streams/run.sh "$namesrv" "$try restart"
  exit
fi
if [ "${1:-}" = --lite ]; then
  $try start proxy >&2
  test/programs/interop/lite/run.sh "$namesrv" "$((8081 + PORT_OFFSET))" "'$PWD/$try' kill leader" "${@:2}"
  exit
fi
if [ "${1:-}" = --suite ]; then
  test/programs/interop/suite/run.sh "${2:-}" "$namesrv" "${@:3}"
  exit
fi
if [ "${1:-}" = --examples ]; then
  shift
  # The name server's port is hard-coded in the programs; the brokers' ports come from the routes.
  node test/programs/interop/examples/forward.mjs 9876 "${namesrv#*:}" &
  trap 'kill %1; $try clean >/dev/null' EXIT
  until (exec 3<>/dev/tcp/127.0.0.1/9876) 2>/dev/null; do sleep 0.2; done
  test/programs/interop/examples/run.sh "$@"
  exit
fi
here="$PWD"
test/programs/interop/remoting/run.sh --namesrv "$namesrv" \
  --kill-leader "'$here/$try' kill \"\$BROKER_ADDR\"" \
  --restore "'$here/$try' start \"\$BROKER_ADDR\"" \
  --restart "'$here/$try' restart \"\$BROKER_ADDR\"" \
  "$@"
