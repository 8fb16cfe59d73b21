#!/usr/bin/env bash
# Starts a broker with TLS and accounts as docs/operating/production.md says, with a proxy and both gateways, and runs Access.java against
# them. Prints TAP. PORT_OFFSET moves the ports. Built into INTEROP_CACHE (or "ledgermq-interop" in the XDG cache folder).
set -eu
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
bin="$here/../../../../bin"
out="${INTEROP_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/ledgermq-interop}/access"
if [ ! -e "$out/built" ] || [ -n "$(find "$here" -newer "$out/built" -type f -print -quit)" ]; then
  echo "Building the scenarios …" >&2
  mkdir -p "$out/classes"
  mvn -q -B -f "$here/pom.xml" dependency:build-classpath "-Dmdep.outputFile=$out/classpath" >&2
  javac -proc:none -d "$out/classes" -cp "$(cat "$out/classpath")" "$here/Access.java"
  touch "$out/built"
fi

offset="${PORT_OFFSET:-20500}"
data="$(mktemp -d)"
servers=()
trap 'kill "${servers[@]}" || true; wait; rm -rf "$data"' EXIT
export HOME="$data" LEDGERMQ_LOG_DIR="$data/logs"
unset NAMESRV_ADDR
namesrv="127.0.0.1:$((9876 + offset))"
export JAVA_OPT_EXT='-Dtls.server.mode=enforcing -Dtls.client.authServer=false'
cd "$data"
accounts='initAuthenticationUser={"username":"admin","password":"admin-secret"}
innerClientAuthenticationCredentials={"accessKey":"inner","secretKey":"inner-secret"}'
printf '%s\n' "listenPort=$((9876 + offset))" "$accounts" >namesrv.conf
printf '%s\n' "listenPort=$((10911 + offset))" brokerIP1=127.0.0.1 "storePathRootDir=$data/store" shutdownGraceSeconds=0 \
  authenticationEnabled=true authorizationEnabled=true "$accounts" >broker.conf
printf '%s\n' accessKey=inner secretKey=inner-secret "amqpPort=$((5672 + offset))" >amqp.conf
printf '%s\n' accessKey=inner secretKey=inner-secret "mqttPort=0" "mqttTlsPort=$((8883 + offset))" mqttWebSocketPort=0 >mqtt.conf
cat >proxy.json <<JSON
{ "grpcServerPort": $((8081 + offset)), "remotingListenPort": $((8080 + offset)),
  "innerClientAuthenticationCredentials": "{\"accessKey\":\"inner\",\"secretKey\":\"inner-secret\"}" }
JSON
start() {
  NAMESRV_ADDR="$namesrv" "$bin/$1" "${@:2}" >"$1.out" 2>&1 &
  servers+=($!)
}
# await COMMAND ...: repeats it up to 30 times.
await() {
  for _ in $(seq 30); do
    if "$@" >await.out 2>&1; then return; fi
    sleep 1
  done
  tail await.out ./*.out >&2
  exit 2
}
start mqnamesrv -c namesrv.conf
start mqbroker -c broker.conf
echo admin-secret | "$bin/mqadmin" context test -n "$namesrv" -a admin -s - >&2
await "$bin/mqadmin" updateTopic -c DefaultCluster -t Orders
start mqproxy --pc proxy.json
start mqamqp -c amqp.conf
start mqmqtt -c mqtt.conf
"$bin/mqadmin" updateTopic -c DefaultCluster -t Salaries >&2
for user in shop other; do
  echo "$user-secret" | "$bin/mqadmin" createUser -c DefaultCluster -u "$user" -p - >&2
  "$bin/mqadmin" createAcl -c DefaultCluster -s "User:$user" -r "Topic:Orders,Group:$user-*" -a Pub,Sub -d Allow >&2
done
for port in 8081 5672 8883; do await bash -c ": </dev/tcp/127.0.0.1/$((port + offset))"; done
# The gRPC client signs its local time.
java -cp "$out/classes:$(cat "$out/classpath")" "-Duser.home=$data" -Duser.timezone=Asia/Kathmandu -XX:TieredStopAtLevel=1 \
  Access "$offset" "$bin/mqadmin"
