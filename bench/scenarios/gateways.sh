#!/usr/bin/env bash
# Measures a gateway in front of a cluster of its own. MQTT is measured in turns with mosquitto, if that
# is installed, with persistence on (Linux):
#   bench/scenarios/gateways.sh rate [ROUNDS]            messages a second, then PUBACK at 10 000 a second
#   bench/scenarios/gateways.sh away [SESSIONS] [BACK]   100 000 sessions without a connection, 10 000 come back
#   bench/scenarios/gateways.sh connected [CLIENTS]      50 000 idle connections; needs as many open files
#   bench/scenarios/gateways.sh selector [UNWANTED]      a JMS selector behind 10 000 unwanted messages
# SERVERS=gateway or SERVERS=mosquitto leaves out the other one. PORT_OFFSET is 20600 when not set.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
what="${1:-}"
if ! [[ "$what" =~ ^(rate|away|connected|selector)$ ]]; then
  sed -n '2,8s/^# //p' bench/scenarios/gateways.sh >&2
  exit 2
fi
ulimit -n "$(ulimit -Hn)"
if [ "$what" = connected ] && [ "$(ulimit -n)" -lt $((${2:-50000} * 105 / 100)) ]; then
  echo "A process may open $(ulimit -n) files here: raise the limit, or name fewer clients." >&2
  exit 2
fi
scripts/build.sh --quick
export PORT_OFFSET="${PORT_OFFSET:-20600}"
work="$(mktemp -d)"
declare -A pids ports=([gateway]=$((1883 + PORT_OFFSET)) [mosquitto]=$((1884 + PORT_OFFSET)))
trap 'kill -9 "${pids[@]}" 2>/dev/null; scripts/fast-try.sh clean >/dev/null; rm -rf "$work"' EXIT
scripts/fast-try.sh clean >/dev/null
scripts/fast-try.sh start >/dev/null

program=mqmqtt
if [ "$what" = selector ]; then program=mqamqp; fi
printf '%s\n' "mqttPort=${ports[gateway]}" mqttTlsPort=0 mqttWebSocketPort=0 "amqpPort=${ports[gateway]}" >"$work/gateway.conf"
"bin/$program" -c "$work/gateway.conf" -n "127.0.0.1:$((9876 + PORT_OFFSET))" >"$work/gateway.log" 2>&1 &
pids[gateway]=$!
disown
until grep -q 'is up' "$work/gateway.log"; do
  kill -0 "${pids[gateway]}" || { cat "$work/gateway.log" >&2 && exit 1; }
  sleep 0.2
done
if [ "$what" = selector ]; then
  node build/bench/loads/selector.js "${ports[gateway]}" "${pids[gateway]}" "${2:-10000}"
  exit
fi

servers="${SERVERS:-gateway mosquitto}"
if ! mosquitto="$(PATH="$PATH:/usr/sbin" command -v mosquitto)"; then servers=gateway; fi
if [[ "$servers" = *mosquitto* ]]; then
  # It writes all its state each second, and acknowledges messages before. By default it would drop
  # those above 1 000 for a client, and send 20 at a time.
  printf '%s\n' "listener ${ports[mosquitto]} 127.0.0.1" 'allow_anonymous true' "user $(id -un)" 'persistence true' \
    "persistence_location $work/" 'autosave_interval 1' 'max_queued_messages 0' 'max_inflight_messages 1000' \
    'set_tcp_nodelay true' 'log_dest none' >"$work/mosquitto.conf"
  "$mosquitto" -c "$work/mosquitto.conf" &
  pids[mosquitto]=$!
  disown
  until (exec 3<>"/dev/tcp/127.0.0.1/${ports[mosquitto]}") 2>/dev/null; do sleep 0.2; done
fi

# each ARGUMENT ...: runs mqttLoad with each server, whose process id replaces the argument PID.
each() {
  for server in $servers; do
    node build/bench/loads/mqttLoad.js "${ports[$server]}" "${@/PID/${pids[$server]}}" | sed -u "s/^/$server: /"
  done
}
case "$what" in
  rate)
    # V8 optimizes a broker's work for each entry only after several 100 000 messages.
    if [[ "$servers" = *gateway* ]]; then
      node build/bench/loads/mqttLoad.js "${ports[gateway]}" 10 8 64 256 0 "${pids[gateway]}" | sed 's/^/warm-up: /'
    fi
    for rate in 0 10000; do
      for _ in $(seq "${2:-3}"); do each 5 8 64 256 "$rate" PID; done
    done
    ;;
  away) each away "${2:-100000}" PID "${3:-10000}" ;;
  connected) each idle "${2:-50000}" PID ;;
esac
