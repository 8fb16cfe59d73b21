# shellcheck shell=sh
# Starts a server: start.sh PART. Passwords are copied from the environment into its settings here, so
# that no manifest contains them.
set -eu
# The container runtime sets it, but a POSIX shell does not.
HOSTNAME="${HOSTNAME:-$(uname -n)}"
umask 077
part="${1:-broker}"
# shellcheck source=/dev/null
. /etc/ledgermq/variables.sh

# Node.js reads only one extra CA file. If extraEnv names another, the Kubernetes API's CA must be kept.
api_ca=/var/run/secrets/kubernetes.io/serviceaccount/ca.crt
if [ -f "$api_ca" ] && [ "${NODE_EXTRA_CA_CERTS:-$api_ca}" != "$api_ca" ]; then
  { cat "$api_ca"; echo; cat "$NODE_EXTRA_CA_CERTS"; } >/tmp/authorities.crt
  export NODE_EXTRA_CA_CERTS=/tmp/authorities.crt
fi

# secret NAME: prints the variable without the trailing newline of a Secret that was created from a file.
secret() {
  value="$(printenv "$1" || true)"
  # Properties files are read as Latin-1.
  if [ -z "$value" ] || [ "$(printf %s "$value" | LC_ALL=C tr -d ' -~' | wc -c)" -gt 0 ]; then
    echo "The Secret behind $1 must hold one line of ASCII characters." >&2
    exit 1
  fi
  printf %s "$value"
}
json() { printf '"%s"' "$(printf %s "$1" | sed 's/[\\"]/\\&/g')"; }
property() { printf '%s=%s\n' "$1" "$(printf %s "$2" | sed "s/[\\#]/\\\\&/g; s/^[\"']/\\\\&/")"; }

# previous NAME: prints the JSON field for a second valid password. Brokers have theirs in the log.
previous() {
  [ "$part" = namesrv ] && [ -n "$(printenv "$1" || true)" ] || return 0
  alternate="$(secret "$1")" || exit 1
  printf ',"previous":%s' "$(json "$alternate")"
}
# alternate KEY NAME: prints the setting if the variable exists.
alternate() {
  [ -n "$(printenv "$2" || true)" ] || return 0
  value="$(secret "$2")"
  property "$1" "$value"
}

admin='' inner=''
if [ -n "${ADMIN_USER:-}" ]; then
  password="$(secret ADMIN_PASSWORD)"
  more="$(previous ADMIN_ALTERNATE)"
  admin="{\"username\":$(json "$ADMIN_USER"),\"password\":$(json "$password")$more}"
fi
if [ -n "${INNER_USER:-}" ]; then
  password="$(secret INNER_PASSWORD)"
  more="$(previous INNER_ALTERNATE)"
  inner="{\"accessKey\":$(json "$INNER_USER"),\"secretKey\":$(json "$password")$more}"
fi

accounts() {
  [ -z "$admin" ] || property initAuthenticationUser "$admin"
  [ -z "$inner" ] || property innerClientAuthenticationCredentials "$inner"
}

# settings FILE: prints the chart's file, then the keys of secretConfig.
settings() {
  cat "/etc/ledgermq/$1"
  echo
  number=0
  # A pod that restarts during an upgrade has its old variables and the new files. Only pods of an
  # earlier chart lack SETTING_KEYS.
  for key in ${SETTING_KEYS-${secret_keys:-}}; do
    value="$(secret "SETTING_$number")"
    property "$key" "$value"
    number=$((number + 1))
  done
}

# address SERVICE: waits for its load balancer.
address() {
  runserver.sh mqchart address -s "$1" | tee /tmp/address >&2
  tail -n 1 /tmp/address | grep -v ' '
}

# shellcheck disable=SC2154 # set by variables.sh
broker() {
  # The first pods bootstrap the group. Later pods join it, as does a pod with an empty volume.
  id="n${HOSTNAME##*-}"
  case ";$founders" in
    *";$id-"*) peers="$founders" ;;
    *) peers="$id-$HOSTNAME.$group-members:40911" join=true ;;
  esac
  host="$POD_IP"
  if [ -n "$domain" ]; then
    host="$HOSTNAME.$domain"
  elif [ "$external" = true ]; then
    host="$(address "$HOSTNAME-ext")"
    leader="$(address "$group-ext")"
  fi
  echo "leaderAddress=$leader:10911"
  echo "metricsPromExporterHost=$POD_IP"
  accounts
  encryption_key=/etc/ledgermq-encryption/secrets.key
  [ ! -f "$encryption_key" ] || echo "secretsKeyPath=$encryption_key"
  alternate raftPreviousSecret RAFT_ALTERNATE
  settings broker.conf
  echo "brokerIP1=$host"
  echo "dLegerSelfId=$id"
  echo "dLegerPeers=$peers"
  echo "raftJoin=$join"
}

case "$part" in
  restore)
    # The first pod restores the backup, and the others replicate from it.
    [ "${HOSTNAME##*-}" = 0 ] || exit 0
    broker >/tmp/broker.conf
    shift
    exec mqadmin restore -c /tmp/broker.conf --ifNeeded -y "$@"
    ;;
  broker)
    broker >/tmp/broker.conf
    exec mqbroker -c /tmp/broker.conf
    ;;
  namesrv)
    { accounts; settings namesrv.conf; } >/tmp/namesrv.conf
    exec mqnamesrv -c /tmp/namesrv.conf
    ;;
  proxy)
    if [ -z "$inner" ]; then exec mqproxy -pc /etc/ledgermq/rmq-proxy.json; fi
    {
      printf '{"innerClientAuthenticationCredentials":%s,' "$(json "$inner")"
      tail -c +2 /etc/ledgermq/rmq-proxy.json
    } >/tmp/rmq-proxy.json
    exec mqproxy -pc /tmp/rmq-proxy.json
    ;;
  mqtt | amqp)
    {
      [ -z "$inner" ] || { property accessKey "$INNER_USER"; property secretKey "$password"; }
      alternate previousSecretKey INNER_ALTERNATE
      settings "$part.conf"
    } >"/tmp/$part.conf"
    exec "mq$part" -c "/tmp/$part.conf"
    ;;
  console)
    data=/home/rocketmq/rocketmq-console/data
    mkdir -p "$data"
    # A symlink, so that a changed Secret takes effect without a restart, and no password is stored on the volume.
    if [ -n "$admin" ]; then
      property "$ADMIN_USER" "$password,1" >/tmp/users.properties
      ln -sf /tmp/users.properties "$data/"
    else
      ln -sf /etc/ledgermq-accounts/users.properties "$data/"
    fi
    settings console.conf >/tmp/console.conf
    # :: accepts IPv4 too, but cannot be bound on a kernel without IPv6.
    if [ -e /proc/net/if_inet6 ]; then host=::; else host=0.0.0.0; fi
    exec mqdashboard --host "$host" -c /tmp/console.conf
    ;;
esac
