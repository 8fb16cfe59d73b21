---
# Source: ledgermq/templates/networkPolicies.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ledgermq
  namespace: "default"
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: ledgermq
      app.kubernetes.io/instance: "ledgermq"
      app.kubernetes.io/component: broker
  policyTypes: [Ingress, Egress]
  egress:
    - {}
  ingress:
    - from: [{"podSelector":{"matchLabels":{"app.kubernetes.io/component":"broker","app.kubernetes.io/instance":"ledgermq","app.kubernetes.io/name":"ledgermq"}}}]
      ports: [{ port: 40911 }]
    - from: [{"podSelector":{"matchLabels":{"app.kubernetes.io/name":"ledgermq"}}},{"podSelector":{}}]
      ports: [{ port: 10911 }, { port: 10909 }]
    - from: [{"namespaceSelector":{}}]
      ports: [{ port: 5557 }]
---
# Source: ledgermq/templates/networkPolicies.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ledgermq-namesrv
  namespace: "default"
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: ledgermq
      app.kubernetes.io/instance: "ledgermq"
      app.kubernetes.io/component: namesrv
  policyTypes: [Ingress, Egress]
  egress:
    - {}
  ingress:
    - from: [{"podSelector":{"matchLabels":{"app.kubernetes.io/name":"ledgermq"}}},{"podSelector":{}}]
      ports: [{ port: 9876 }]
---
# Source: ledgermq/templates/networkPolicies.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ledgermq-proxy
  namespace: "default"
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: ledgermq
      app.kubernetes.io/instance: "ledgermq"
      app.kubernetes.io/component: proxy
  policyTypes: [Ingress, Egress]
  egress:
    - {}
  ingress:
    - from: [{"podSelector":{"matchLabels":{"app.kubernetes.io/name":"ledgermq"}}},{"podSelector":{}}]
      ports: [{ port: 8080 }, { port: 8081 }]
---
# Source: ledgermq/templates/networkPolicies.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ledgermq-test
  namespace: "default"
  labels:
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: ledgermq
      app.kubernetes.io/instance: "ledgermq"
      app.kubernetes.io/component: test
  policyTypes: [Ingress, Egress]
  egress:
    - {}

---
# Source: ledgermq/templates/brokers.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ledgermq
  namespace: "default"
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ledgermq
      app.kubernetes.io/instance: "ledgermq"
      app.kubernetes.io/component: broker

---
# Source: ledgermq/templates/deployments.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ledgermq-proxy
  namespace: "default"
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ledgermq
      app.kubernetes.io/instance: "ledgermq"
      app.kubernetes.io/component: proxy

---
# Source: ledgermq/templates/nameServers.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ledgermq-namesrv
  namespace: "default"
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ledgermq
      app.kubernetes.io/instance: "ledgermq"
      app.kubernetes.io/component: namesrv

---
# Source: ledgermq/templates/rbac.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ledgermq
  namespace: "default"
  labels:
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
---
# Source: ledgermq/templates/brokers.yaml
apiVersion: v1
kind: Secret
metadata:
  name: ledgermq
  namespace: "default"
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
stringData:
  broker.conf: |
    brokerClusterName=DefaultCluster
    brokerName=ledgermq
    dLegerGroup=ledgermq
    enableDLegerCommitLog=true
    storePathRootDir=/home/rocketmq/store
    metricsExporterType=PROM
    followStatefulSet=true
    keepChangedSettings=true
    # Clients connect to a Service that follows the leader, so a stopped leader only has to forward briefly.
    shutdownGraceSeconds=5
    authenticationEnabled=true
    authorizationEnabled=true
    raftSecretRequired=true
    raftTlsKeyPath=/etc/ledgermq-members/tls.key
    raftTlsCertPath=/etc/ledgermq-members/tls.crt
    raftTlsCaPath=/etc/ledgermq-members/ca.crt
    raftTlsRequired=true
  start.sh: |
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
  variables.sh: |
    group=ledgermq
    leader=ledgermq.default.svc
    external=false
    domain=
    founders='n0-ledgermq-0.ledgermq-members:40911;n1-ledgermq-1.ledgermq-members:40911;n2-ledgermq-2.ledgermq-members:40911;'
    join=true
    secret_keys='raftSecret'
---
# Source: ledgermq/templates/deployments.yaml
apiVersion: v1
kind: Secret
metadata:
  name: ledgermq-proxy
  namespace: "default"
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
stringData:
  rmq-proxy.json: '{"proxyMode":"cluster","remotingAccessAddr":"ledgermq-proxy.default.svc","rocketMQClusterName":"DefaultCluster"}'
  start.sh: |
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
  variables.sh: |
    secret_keys=''
---
# Source: ledgermq/templates/nameServers.yaml
apiVersion: v1
kind: Secret
metadata:
  name: ledgermq-namesrv
  namespace: "default"
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
stringData:
  namesrv.conf: ""
  start.sh: |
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
  variables.sh: |
    secret_keys=''
---
# Source: ledgermq/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ledgermq
  namespace: "default"
  labels:
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: ["ledgermq"]
    verbs: [get]
  - apiGroups: ['']
    resources: [pods]
    verbs: [list]
  - apiGroups: ['']
    resources: [pods]
    resourceNames: ["ledgermq-0","ledgermq-1","ledgermq-2","ledgermq-3","ledgermq-4","ledgermq-5","ledgermq-6","ledgermq-7","ledgermq-8","ledgermq-9","ledgermq-10","ledgermq-11","ledgermq-12","ledgermq-13","ledgermq-14","ledgermq-15"]
    verbs: [patch]
---
# Source: ledgermq/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ledgermq
  namespace: "default"
  labels:
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: ledgermq }
subjects:
  - { kind: ServiceAccount, name: ledgermq, namespace: "default" }

---
# Source: ledgermq/templates/brokers.yaml
apiVersion: v1
kind: Service
metadata:
  name: ledgermq
  namespace: "default"
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  type: ClusterIP
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/instance: "ledgermq"
    ledgermq/leader-of: ledgermq
  ports:
    - {"name":"broker","port":10911}
    - {"name":"broker-vip","port":10909}
---
# Source: ledgermq/templates/brokers.yaml
apiVersion: v1
kind: Service
metadata:
  name: ledgermq-members
  namespace: "default"
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
    ledgermq/metrics: "true"
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/instance: "ledgermq"
    app.kubernetes.io/component: broker
  ports:
    - {"name":"raft","port":40911}
    - {"name":"broker","port":10911}
    - {"name":"metrics","port":5557}
---
# Source: ledgermq/templates/deployments.yaml
apiVersion: v1
kind: Service
metadata:
  name: ledgermq-proxy
  namespace: "default"
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/instance: "ledgermq"
    app.kubernetes.io/component: proxy
  ports:
    - {"name":"remoting","port":8080}
    - {"name":"grpc","port":8081}
---
# Source: ledgermq/templates/nameServers.yaml
apiVersion: v1
kind: Service
metadata:
  name: ledgermq-namesrv
  namespace: "default"
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/instance: "ledgermq"
    app.kubernetes.io/component: namesrv
  ports:
    - {"name":"namesrv","port":9876}
---
# Source: ledgermq/templates/nameServers.yaml
apiVersion: v1
kind: Service
metadata:
  name: ledgermq-namesrv-pods
  namespace: "default"
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  type: ClusterIP
  clusterIP: None
  selector:
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/instance: "ledgermq"
    app.kubernetes.io/component: namesrv
  ports:
    - {"name":"namesrv","port":9876}
---
# Source: ledgermq/templates/deployments.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ledgermq-proxy
  namespace: "default"
  labels:
    app.kubernetes.io/component: proxy
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: ledgermq
      app.kubernetes.io/instance: "ledgermq"
      app.kubernetes.io/component: proxy
  template:
    metadata:
      labels:
        app.kubernetes.io/component: proxy
        app.kubernetes.io/instance: ledgermq
        app.kubernetes.io/name: ledgermq
      annotations:
        checksum/config: cd81c73ac2fe1bdcadecde4f8c99e87a58876d96f94dc08676c67425c2209362
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: proxy
                  app.kubernetes.io/instance: ledgermq
                  app.kubernetes.io/name: ledgermq
              topologyKey: kubernetes.io/hostname
            weight: 100
      securityContext:
        fsGroup: 3000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 3000
        runAsNonRoot: true
        runAsUser: 3000
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 45
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: proxy
            app.kubernetes.io/instance: ledgermq
            app.kubernetes.io/name: ledgermq
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      containers:
        - name: proxy
          image: "ledgermq:0.6.0"
          imagePullPolicy: IfNotPresent
          command:
          - sh
          - /etc/ledgermq/start.sh
          - proxy
          lifecycle:
            preStop:
              exec:
                command:
                - sleep
                - "5"
          livenessProbe:
            failureThreshold: 6
            periodSeconds: 10
            tcpSocket:
              port: grpc
          ports:
          - containerPort: 8080
            name: remoting
          - containerPort: 8081
            name: grpc
          readinessProbe:
            periodSeconds: 2
            tcpSocket:
              port: grpc
          startupProbe:
            failureThreshold: 300
            periodSeconds: 2
            tcpSocket:
              port: grpc
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          resources: {"limits":{"memory":"1Gi"},"requests":{"cpu":"100m","memory":"256Mi"}}
          env:
            - {"name":"NAMESRV_ADDR","value":"ledgermq-namesrv-0.ledgermq-namesrv-pods:9876;ledgermq-namesrv-1.ledgermq-namesrv-pods:9876"}
            - {"name":"LEDGERMQ_LOG_DIR","value":"/dev/null"}
            - {"name":"LEDGERMQ_LOG_LEVEL","value":"info"}
            - {"name":"LEDGERMQ_LOG_FORMAT","value":"text"}
            - {"name":"JAVA_OPT_EXT","value":"-Dtls.enable=true -Dtls.server.mode=enforcing -Dtls.test.mode.enable=false -Dtls.server.keyPath=/etc/ledgermq-tls/tls.key -Dtls.server.certPath=/etc/ledgermq-tls/tls.crt -Dtls.client.authServer=true -Dtls.client.trustCertPath=/etc/ledgermq-tls/ca.crt"}
            - {"name":"SETTING_KEYS","value":""}
            - {"name":"INNER_USER","value":"inner"}
            - {"name":"INNER_PASSWORD","valueFrom":{"secretKeyRef":{"key":"inner-password","name":"ledgermq-credentials"}}}
            - {"name":"INNER_ALTERNATE","valueFrom":{"secretKeyRef":{"key":"inner-password-alternate","name":"ledgermq-credentials","optional":true}}}
          volumeMounts:
            - {"mountPath":"/tmp","name":"tmp"}
            - {"mountPath":"/etc/ledgermq","name":"config","readOnly":true}
            - {"mountPath":"/etc/ledgermq-tls","name":"tls","readOnly":true}
      volumes:
        - emptyDir: {}
          name: tmp
        - name: config
          secret:
            secretName: ledgermq-proxy
        - name: tls
          secret:
            items:
            - key: tls.key
              path: tls.key
            - key: tls.crt
              path: tls.crt
            - key: ca.crt
              path: ca.crt
            secretName: ledgermq-server-certificate
---
# Source: ledgermq/templates/brokers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ledgermq
  namespace: "default"
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  replicas: 3
  serviceName: ledgermq-members
  # The first start needs all bootstrap members.
  podManagementPolicy: Parallel
  # A restarted member catches up before the next one stops.
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: ledgermq
      app.kubernetes.io/instance: "ledgermq"
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: ledgermq
        app.kubernetes.io/name: ledgermq
      annotations:
        checksum/config: 480f074fc853d0d867e10ee37b4a913926d44caa0482351e5361c0d8b04d3faf
        kubectl.kubernetes.io/default-container: broker
        prometheus.io/port: "5557"
        prometheus.io/scrape: "true"
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: true
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: broker
                  app.kubernetes.io/instance: ledgermq
                  app.kubernetes.io/name: ledgermq
              topologyKey: kubernetes.io/hostname
            weight: 100
      securityContext:
        fsGroup: 3000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 3000
        runAsNonRoot: true
        runAsUser: 3000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: ledgermq
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: broker
            app.kubernetes.io/instance: ledgermq
            app.kubernetes.io/name: ledgermq
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      containers:
        - name: broker
          image: "ledgermq:0.6.0"
          imagePullPolicy: IfNotPresent
          command:
          - sh
          - /etc/ledgermq/start.sh
          - broker
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /live
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
          ports:
          - containerPort: 10911
            name: broker
          - containerPort: 10909
            name: broker-vip
          - containerPort: 40911
            name: raft
          - containerPort: 10913
            name: http
          - containerPort: 5557
            name: metrics
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
          startupProbe:
            failureThreshold: 300
            httpGet:
              path: /live
              port: http
            periodSeconds: 2
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          resources: {"limits":{"memory":"2Gi"},"requests":{"cpu":"500m","memory":"1Gi"}}
          env:
            - {"name":"NAMESRV_ADDR","value":"ledgermq-namesrv-0.ledgermq-namesrv-pods:9876;ledgermq-namesrv-1.ledgermq-namesrv-pods:9876"}
            - {"name":"LEDGERMQ_LOG_DIR","value":"/dev/null"}
            - {"name":"LEDGERMQ_LOG_LEVEL","value":"info"}
            - {"name":"LEDGERMQ_LOG_FORMAT","value":"text"}
            - {"name":"JAVA_OPT_EXT","value":"-Dtls.enable=true -Dtls.server.mode=enforcing -Dtls.test.mode.enable=false -Dtls.server.keyPath=/etc/ledgermq-tls/tls.key -Dtls.server.certPath=/etc/ledgermq-tls/tls.crt -Dtls.client.authServer=true -Dtls.client.trustCertPath=/etc/ledgermq-tls/ca.crt"}
            - {"name":"NODE_EXTRA_CA_CERTS","value":"/var/run/secrets/kubernetes.io/serviceaccount/ca.crt"}
            - {"name":"SETTING_KEYS","value":"raftSecret"}
            - {"name":"SETTING_0","valueFrom":{"secretKeyRef":{"key":"raft-secret","name":"ledgermq-credentials"}}}
            - {"name":"POD_IP","valueFrom":{"fieldRef":{"fieldPath":"status.podIP"}}}
            - {"name":"ADMIN_USER","value":"admin"}
            - {"name":"ADMIN_PASSWORD","valueFrom":{"secretKeyRef":{"key":"admin-password","name":"ledgermq-credentials"}}}
            - {"name":"ADMIN_ALTERNATE","valueFrom":{"secretKeyRef":{"key":"admin-password-alternate","name":"ledgermq-credentials","optional":true}}}
            - {"name":"INNER_USER","value":"inner"}
            - {"name":"INNER_PASSWORD","valueFrom":{"secretKeyRef":{"key":"inner-password","name":"ledgermq-credentials"}}}
            - {"name":"INNER_ALTERNATE","valueFrom":{"secretKeyRef":{"key":"inner-password-alternate","name":"ledgermq-credentials","optional":true}}}
            - {"name":"LEDGERMQ_ACCESS_KEY","value":"admin"}
            - {"name":"LEDGERMQ_SECRET_KEY","valueFrom":{"secretKeyRef":{"key":"admin-password","name":"ledgermq-credentials"}}}
            - {"name":"RAFT_ALTERNATE","valueFrom":{"secretKeyRef":{"key":"raft-secret-alternate","name":"ledgermq-credentials","optional":true}}}
          volumeMounts:
            - {"mountPath":"/tmp","name":"tmp"}
            - {"mountPath":"/home/rocketmq/store","name":"store"}
            - {"mountPath":"/etc/ledgermq-members","name":"members","readOnly":true}
            - {"mountPath":"/etc/ledgermq-encryption","name":"encryption","readOnly":true}
            - {"mountPath":"/etc/ledgermq","name":"config","readOnly":true}
            - {"mountPath":"/etc/ledgermq-tls","name":"tls","readOnly":true}
      volumes:
        - emptyDir: {}
          name: tmp
        - name: members
          secret:
            items:
            - key: tls.key
              path: tls.key
            - key: tls.crt
              path: tls.crt
            - key: ca.crt
              path: ca.crt
            secretName: ledgermq-member-certificate
        - name: encryption
          secret:
            items:
            - key: secrets.key
              path: secrets.key
            optional: true
            secretName: ledgermq-credentials
        - name: config
          secret:
            secretName: ledgermq
        - name: tls
          secret:
            items:
            - key: tls.key
              path: tls.key
            - key: tls.crt
              path: tls.crt
            - key: ca.crt
              path: ca.crt
            secretName: ledgermq-server-certificate
  volumeClaimTemplates:
    - metadata:
        name: store
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: "100Gi" } }
---
# Source: ledgermq/templates/nameServers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ledgermq-namesrv
  namespace: "default"
  labels:
    app.kubernetes.io/component: namesrv
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  replicas: 2
  serviceName: ledgermq-namesrv-pods
  podManagementPolicy: Parallel
  # Brokers register with a new one within 30 s.
  minReadySeconds: 30
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: ledgermq
      app.kubernetes.io/instance: "ledgermq"
      app.kubernetes.io/component: namesrv
  template:
    metadata:
      labels:
        app.kubernetes.io/component: namesrv
        app.kubernetes.io/instance: ledgermq
        app.kubernetes.io/name: ledgermq
      annotations:
        checksum/config: 0a993d4eaea801b1a4dc9b1cee82bd7ab7c80b6a39efb269ea6e44c2ff910718
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: namesrv
                  app.kubernetes.io/instance: ledgermq
                  app.kubernetes.io/name: ledgermq
              topologyKey: kubernetes.io/hostname
            weight: 100
      securityContext:
        fsGroup: 3000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 3000
        runAsNonRoot: true
        runAsUser: 3000
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: namesrv
            app.kubernetes.io/instance: ledgermq
            app.kubernetes.io/name: ledgermq
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      containers:
        - name: namesrv
          image: "ledgermq:0.6.0"
          imagePullPolicy: IfNotPresent
          command:
          - sh
          - /etc/ledgermq/start.sh
          - namesrv
          livenessProbe:
            failureThreshold: 6
            periodSeconds: 10
            tcpSocket:
              port: namesrv
          ports:
          - containerPort: 9876
            name: namesrv
          readinessProbe:
            periodSeconds: 2
            tcpSocket:
              port: namesrv
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          resources: {"limits":{"memory":"512Mi"},"requests":{"cpu":"50m","memory":"128Mi"}}
          env:
            - {"name":"NAMESRV_ADDR","value":"ledgermq-namesrv-0.ledgermq-namesrv-pods:9876;ledgermq-namesrv-1.ledgermq-namesrv-pods:9876"}
            - {"name":"LEDGERMQ_LOG_DIR","value":"/dev/null"}
            - {"name":"LEDGERMQ_LOG_LEVEL","value":"info"}
            - {"name":"LEDGERMQ_LOG_FORMAT","value":"text"}
            - {"name":"JAVA_OPT_EXT","value":"-Dtls.enable=true -Dtls.server.mode=enforcing -Dtls.test.mode.enable=false -Dtls.server.keyPath=/etc/ledgermq-tls/tls.key -Dtls.server.certPath=/etc/ledgermq-tls/tls.crt -Dtls.client.authServer=true -Dtls.client.trustCertPath=/etc/ledgermq-tls/ca.crt"}
            - {"name":"SETTING_KEYS","value":""}
            - {"name":"ADMIN_USER","value":"admin"}
            - {"name":"ADMIN_PASSWORD","valueFrom":{"secretKeyRef":{"key":"admin-password","name":"ledgermq-credentials"}}}
            - {"name":"ADMIN_ALTERNATE","valueFrom":{"secretKeyRef":{"key":"admin-password-alternate","name":"ledgermq-credentials","optional":true}}}
            - {"name":"INNER_USER","value":"inner"}
            - {"name":"INNER_PASSWORD","valueFrom":{"secretKeyRef":{"key":"inner-password","name":"ledgermq-credentials"}}}
            - {"name":"INNER_ALTERNATE","valueFrom":{"secretKeyRef":{"key":"inner-password-alternate","name":"ledgermq-credentials","optional":true}}}
          volumeMounts:
            - {"mountPath":"/tmp","name":"tmp"}
            - {"mountPath":"/home/rocketmq/namesrv","name":"data"}
            - {"mountPath":"/etc/ledgermq","name":"config","readOnly":true}
            - {"mountPath":"/etc/ledgermq-tls","name":"tls","readOnly":true}
      volumes:
        - emptyDir: {}
          name: tmp
        - name: config
          secret:
            secretName: ledgermq-namesrv
        - name: tls
          secret:
            items:
            - key: tls.key
              path: tls.key
            - key: tls.crt
              path: tls.crt
            - key: ca.crt
              path: ca.crt
            secretName: ledgermq-server-certificate
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: "1Gi" } }
