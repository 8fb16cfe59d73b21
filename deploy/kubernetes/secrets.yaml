# Generates the Secrets that ledgermq.yaml needs: docs/operating/kubernetes.md
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ledgermq-hooks
  namespace: default
  labels:
    app.kubernetes.io/component: hook
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: ledgermq
      app.kubernetes.io/instance: ledgermq
      app.kubernetes.io/component: hook
  policyTypes:
    - Ingress
    - Egress
  egress:
    - {}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ledgermq-hooks
  namespace: default
  labels:
    app.kubernetes.io/component: hook
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
---
apiVersion: v1
kind: Secret
metadata:
  name: ledgermq-prepare
  namespace: default
  labels:
    app.kubernetes.io/component: hook
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
stringData:
  configs: '[{"part":"broker","secretKeys":["initAuthenticationUser","innerClientAuthenticationCredentials","raftSecret"],"text":"brokerClusterName=DefaultCluster\nbrokerName=ledgermq\ndLegerGroup=ledgermq\nenableDLegerCommitLog=true\nstorePathRootDir=/home/rocketmq/store\nmetricsExporterType=PROM\nfollowStatefulSet=true\nkeepChangedSettings=true\n#
    Clients connect to a Service that follows the leader, so a stopped leader
    only has to forward
    briefly.\nshutdownGraceSeconds=5\nauthenticationEnabled=true\nauthorizationEnabled=true\nraftSecretRequired=true\nraftTlsKeyPath=/etc/ledgermq-members/tls.key\nraftTlsCertPath=/etc/ledgermq-members/tls.crt\nraftTlsCaPath=/etc/ledgermq-members/ca.crt\nraftTlsRequired=true\n","value":"brokers"},{"part":"namesrv","secretKeys":["initAuthenticationUser","innerClientAuthenticationCredentials","raftSecret"],"text":"","value":"nameServers"},{"part":"proxy","secretKeys":[],"text":"{\"proxyMode\":\"cluster\",\"remotingAccessAddr\":\"ledgermq-proxy.default.svc\",\"rocketMQClusterName\":\"DefaultCluster\"}","value":"proxies"}]'
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ledgermq-hooks
  namespace: default
  labels:
    app.kubernetes.io/component: hook
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
rules:
  - apiGroups:
      - apps
    resources:
      - statefulsets
    resourceNames:
      - ledgermq-namesrv
      - ledgermq
    verbs:
      - get
      - delete
      - create
      - patch
  - apiGroups:
      - ""
    resources:
      - persistentvolumeclaims
    resourceNames:
      - data-ledgermq-namesrv-0
      - data-ledgermq-namesrv-1
      - data-ledgermq-namesrv-2
      - data-ledgermq-namesrv-3
      - data-ledgermq-namesrv-4
      - data-ledgermq-namesrv-5
      - data-ledgermq-namesrv-6
      - data-ledgermq-namesrv-7
      - data-ledgermq-namesrv-8
      - data-ledgermq-namesrv-9
      - data-ledgermq-namesrv-10
      - data-ledgermq-namesrv-11
      - data-ledgermq-namesrv-12
      - data-ledgermq-namesrv-13
      - data-ledgermq-namesrv-14
      - data-ledgermq-namesrv-15
      - store-ledgermq-0
      - store-ledgermq-1
      - store-ledgermq-2
      - store-ledgermq-3
      - store-ledgermq-4
      - store-ledgermq-5
      - store-ledgermq-6
      - store-ledgermq-7
      - store-ledgermq-8
      - store-ledgermq-9
      - store-ledgermq-10
      - store-ledgermq-11
      - store-ledgermq-12
      - store-ledgermq-13
      - store-ledgermq-14
      - store-ledgermq-15
    verbs:
      - get
      - patch
      - delete
  - apiGroups:
      - ""
    resources:
      - pods
    resourceNames:
      - ledgermq-namesrv-0
      - ledgermq-namesrv-1
      - ledgermq-namesrv-2
      - ledgermq-namesrv-3
      - ledgermq-namesrv-4
      - ledgermq-namesrv-5
      - ledgermq-namesrv-6
      - ledgermq-namesrv-7
      - ledgermq-namesrv-8
      - ledgermq-namesrv-9
      - ledgermq-namesrv-10
      - ledgermq-namesrv-11
      - ledgermq-namesrv-12
      - ledgermq-namesrv-13
      - ledgermq-namesrv-14
      - ledgermq-namesrv-15
      - ledgermq-0
      - ledgermq-1
      - ledgermq-2
      - ledgermq-3
      - ledgermq-4
      - ledgermq-5
      - ledgermq-6
      - ledgermq-7
      - ledgermq-8
      - ledgermq-9
      - ledgermq-10
      - ledgermq-11
      - ledgermq-12
      - ledgermq-13
      - ledgermq-14
      - ledgermq-15
    verbs:
      - get
      - delete
  - apiGroups:
      - apps
    resources:
      - statefulsets
    verbs:
      - list
  - apiGroups:
      - ""
    resources:
      - pods
    verbs:
      - list
  - apiGroups:
      - apps
    resources:
      - deployments
    resourceNames:
      - ledgermq-proxy
    verbs:
      - get
      - patch
  - apiGroups:
      - ""
    resources:
      - services
    resourceNames:
      - ledgermq-namesrv
      - ledgermq
    verbs:
      - get
  - apiGroups:
      - networking.k8s.io
    resources:
      - networkpolicies
    resourceNames:
      - ledgermq-namesrv
      - ledgermq
    verbs:
      - get
  - apiGroups:
      - ""
    resources:
      - secrets
    resourceNames:
      - ledgermq-credentials
      - ledgermq-server-certificate
      - ledgermq-member-certificate
    verbs:
      - get
      - create
      - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ledgermq-hooks
  namespace: default
  labels:
    app.kubernetes.io/component: hook
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: ledgermq-hooks
subjects:
  - kind: ServiceAccount
    name: ledgermq-hooks
    namespace: default
---
apiVersion: batch/v1
kind: Job
metadata:
  name: ledgermq-prepare
  namespace: default
  labels:
    app.kubernetes.io/component: hook
    app.kubernetes.io/instance: ledgermq
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: ledgermq
    app.kubernetes.io/version: 0.6.0
    helm.sh/chart: ledgermq-0.6.0
spec:
  backoffLimit: 0
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
            status: "True"
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        app.kubernetes.io/component: hook
        app.kubernetes.io/instance: ledgermq
        app.kubernetes.io/name: ledgermq
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: true
      restartPolicy: Never
      securityContext:
        fsGroup: 3000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 3000
        runAsNonRoot: true
        runAsUser: 3000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: ledgermq-hooks
      containers:
        - name: prepare
          image: ledgermq:0.6.0
          imagePullPolicy: IfNotPresent
          command:
            - runserver.sh
            - mqchart
            - secrets
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 50m
              memory: 128Mi
          env:
            - name: NAMESRV_ADDR
              value: ledgermq-namesrv-0.ledgermq-namesrv-pods:9876;ledgermq-namesrv-1.ledgermq-namesrv-pods:9876
            - name: LEDGERMQ_LOG_DIR
              value: /dev/null
            - name: LEDGERMQ_LOG_LEVEL
              value: info
            - name: LEDGERMQ_LOG_FORMAT
              value: text
            - name: NODE_EXTRA_CA_CERTS
              value: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
            - name: LEDGERMQ_PLAN
              value: '{"certificates":[{"hosts":["ledgermq-namesrv.default.svc","ledgermq-namesrv.default.svc.cluster.local","ledgermq.default.svc","ledgermq.default.svc.cluster.local","ledgermq-proxy.default.svc","ledgermq-proxy.default.svc.cluster.local","localhost","127.0.0.1"],"purpose":"servers","secret":"ledgermq-server-certificate"},{"purpose":"members","secret":"ledgermq-member-certificate"}],"credentials":"ledgermq-credentials","deployments":[{"name":"ledgermq-proxy","replicas":2}],"groups":[{"address":"ledgermq.default.svc:10911","drains":false,"members":3,"name":"ledgermq","spreads":false}],"healthySeconds":120,"protection":{"accounts":true,"guessesClients":true,"requiresMemberTls":true,"requiresRaftSecret":true,"usesTls":true,"verifiesTls":true},"selector":"app.kubernetes.io/name=ledgermq,app.kubernetes.io/instance=ledgermq","sets":[{"claim":{"metadata":{"name":"data"},"spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Gi"}}}},"name":"ledgermq-namesrv","replicas":2},{"claim":{"metadata":{"name":"store"},"spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"100Gi"}}}},"isReplicated":true,"name":"ledgermq","replicas":3}],"timeoutSeconds":900,"topics":[],"users":[]}'
            - name: LEDGERMQ_CONFIGS
              valueFrom:
                secretKeyRef:
                  key: configs
                  name: ledgermq-prepare
          volumeMounts:
            - mountPath: /tmp
              name: tmp
      volumes:
        - emptyDir: {}
          name: tmp
