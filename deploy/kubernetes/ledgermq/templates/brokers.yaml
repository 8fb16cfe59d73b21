{{- /* The lines of broker.conf that are the same for all members: (list $ GROUP) */}}
{{- define "ledgermq.brokerConf" -}}
{{- $values := (first .).Values -}}
{{- $group := index . 1 -}}
brokerClusterName={{ $values.clusterName }}
brokerName={{ $group.name }}
dLegerGroup={{ $group.name }}
enableDLegerCommitLog=true
storePathRootDir=/home/rocketmq/store
metricsExporterType=PROM
followStatefulSet=true
keepChangedSettings=true
# Clients connect to a Service that follows the leader, so a stopped leader only has to forward briefly.
shutdownGraceSeconds=5
{{- if not (or (include "ledgermq.generatedTlsSecret" (first .)) (include "ledgermq.generatedMemberSecret" (first .))) }}
# By default, cert-manager renews 30 days ahead.
certificateWarningDays=14
{{- end }}
{{- if $values.auth.enabled }}
authenticationEnabled=true
authorizationEnabled=true
raftSecretRequired={{ $values.auth.requireRaftSecret }}
{{- end }}
{{- if $values.auth.encryptionSecret }}
secretsKeyPath=/etc/ledgermq-encryption/secrets.key
{{- end }}
{{- if include "ledgermq.memberSecret" (first .) }}
raftTlsKeyPath=/etc/ledgermq-members/tls.key
raftTlsCertPath=/etc/ledgermq-members/tls.crt
raftTlsCaPath=/etc/ledgermq-members/ca.crt
raftTlsRequired={{ $values.memberTls.enforce }}
{{- end }}
{{ trim $group.config }}
{{- if $group.suffix }}
brokerName={{ $group.name }}
dLegerGroup={{ $group.name }}
{{ trim $group.ownConfig }}
{{- end }}
{{- end }}

{{- define "ledgermq.brokerContainer" -}}
name: broker
command: [sh, /etc/ledgermq/start.sh, broker]
ports:
  - { name: broker, containerPort: 10911 }
  - { name: broker-vip, containerPort: 10909 }
  - { name: raft, containerPort: 40911 }
  - { name: http, containerPort: 10913 }
  - { name: metrics, containerPort: 5557 }
# Recovering a large store can take a long time.
startupProbe:
  httpGet: { path: /live, port: http }
  periodSeconds: 2
  failureThreshold: 300
livenessProbe:
  httpGet: { path: /live, port: http }
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: { path: /ready, port: http }
  periodSeconds: 2
  timeoutSeconds: 2
{{- end }}

{{- $root := . }}
{{- $access := .Values.externalAccess }}
{{- $domain := ternary $access.domain "" $access.enabled }}
{{- $restore := .Values.restore }}
{{- $ports := list (dict "name" "broker" "port" 10911) (dict "name" "broker-vip" "port" 10909) }}
{{- range $group := include "ledgermq.groups" . | fromJsonArray }}
{{- $name := $group.name }}
{{- $component := $group.component }}
{{- $config := printf "%s\n" (include "ledgermq.brokerConf" (list $root $group) | trim) }}
{{- $leader := ternary (printf "%s.%s.svc" $name $root.Release.Namespace) (printf "%s.%s" $name $domain) (empty $domain) }}
{{- $addresses := printf "group=%s\nleader=%s\nexternal=%t\ndomain=%s\n" $name $leader $access.enabled $domain }}
{{- /* A restored first pod is a group by itself, so the others must found none. */}}
{{- $count := ternary 0 (int (min 3 $group.replicas)) $restore.enabled }}
{{- $founders := "" }}
{{- range until $count }}{{ $founders = printf "%sn%d-%s-%d.%s-members:40911;" $founders . $name . $name }}{{ end }}

{{- $env := list (dict "name" "POD_IP" "valueFrom" (dict "fieldRef" (dict "fieldPath" "status.podIP"))) }}
{{- if $root.Values.auth.enabled }}
{{- $env = concat $env (include "ledgermq.accounts" (list $root "ADMIN" "INNER" "TOOLS") | fromYamlArray) }}
{{- $env = append $env (include "ledgermq.alternate" (list $root "RAFT_ALTERNATE" "raft-secret") | fromYaml) }}
{{- $_ := set $group "secretConfig" (merge dict $group.secretConfig (dict "raftSecret" (dict "name" (include "ledgermq.credentials" $root) "key" "raft-secret"))) }}
{{- end }}
{{- $mounts := list (dict "name" "store" "mountPath" "/home/rocketmq/store") }}
{{- $volumes := list }}
{{- with include "ledgermq.memberSecret" $root }}
{{- $mounts = append $mounts (dict "name" "members" "mountPath" "/etc/ledgermq-members" "readOnly" true) }}
{{- /* A generated Secret also has the key of the CA, which no pod gets. */}}
{{- $items := list }}
{{- range list "tls.key" "tls.crt" "ca.crt" }}{{ $items = append $items (dict "key" . "path" .) }}{{ end }}
{{- $volumes = list (dict "name" "members" "secret" (dict "secretName" . "items" $items)) }}
{{- end }}
{{- /* Also without accounts: a store that was encrypted does not open without its key. */}}
{{- $auth := $root.Values.auth }}
{{- $keySecret := $auth.encryptionSecret | default $auth.existingSecret | default (printf "%s-credentials" (include "ledgermq.name" $root)) }}
{{- $mounts = append $mounts (dict "name" "encryption" "mountPath" "/etc/ledgermq-encryption" "readOnly" true) }}
{{- $volumes = append $volumes (dict "name" "encryption" "secret" (dict "secretName" $keySecret "optional" (empty $auth.encryptionSecret) "items" (list (dict "key" "secrets.key" "path" "secrets.key")))) }}
{{- $init := list }}
{{- if $restore.enabled }}
{{- $command := list "sh" "/etc/ledgermq/start.sh" "restore" "-d" ($restore.source | default $root.Values.backup.destination) }}
{{- $command = concat $command (list "-m" (toString (int $group.replicas))) }}
{{- with $restore.group }}{{ $command = concat $command (list "-g" (print . $group.suffix)) }}{{ end }}
{{- with $restore.time }}{{ $command = concat $command (list "-t" .) }}{{ end }}
{{- $s3 := include "ledgermq.s3" (mergeOverwrite (deepCopy $root.Values.backup.s3) $restore.s3) | fromYaml }}
{{- $init = list (merge (dict "name" "restore" "command" $command) $s3) }}
{{- end }}
---
{{ include "ledgermq.settings" (list $root $name $component $group (dict "broker.conf" $config "variables.sh" (printf "%sfounders='%s'\njoin=%t\n" $addresses $founders (gt $count 1)))) }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "ledgermq.metadata" (list $root $name $component $group) }}
spec:
  replicas: {{ $group.replicas }}
  serviceName: {{ $name }}-members
  # The first start needs all bootstrap members.
  podManagementPolicy: Parallel
  # A restarted member catches up before the next one stops.
  minReadySeconds: {{ dig "minReadySeconds" 10 $group }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ $group.storage.whenDeleted }}
    whenScaled: Retain
  selector:
    matchLabels: {{- include "ledgermq.selector" (list $root $component) | nindent 6 }}
  template:
    {{- /* The grace allows for the hand-over, shutdownGraceSeconds, and a slow disk. */}}
    {{- include "ledgermq.pod" (dict
      "root" $root "component" $component "values" $group "serves" true
      "containers" (list (include "ledgermq.brokerContainer" . | fromYaml)) "initContainers" $init
      "env" $env "mounts" $mounts "volumes" $volumes
      "config" $name "checksum" (print $config $addresses)
      "account" (include "ledgermq.serviceAccount" $root)
      "annotations" (dict "prometheus.io/scrape" "true" "prometheus.io/port" "5557" "kubectl.kubernetes.io/default-container" "broker")
      "spec" (dict "terminationGracePeriodSeconds" 60)
    ) | nindent 4 }}
  volumeClaimTemplates:
    - {{ include "ledgermq.claim" (list "store" $group.storage) | indent 6 | trim }}
---
{{- /* The leader labels its pod. The label alone counts, because the readiness probe is slower. */}}
{{- $leads := dict "ledgermq/leader-of" $name }}
{{ include "ledgermq.service" (dict "root" $root "name" $name "component" $component "values" $group.service "ports" $ports "selector" $leads "notReady" true) }}
---
{{- /* Members reach each other before they are ready. */}}
{{- $members := list (dict "name" "raft" "port" 40911) (first $ports) (dict "name" "metrics" "port" 5557) }}
{{ include "ledgermq.service" (dict "root" $root "name" (printf "%s-members" $name) "component" $component "values" (dict "clusterIP" "None" "labels" (dict "ledgermq/metrics" "true")) "ports" $members "notReady" true) }}
{{- if $access.enabled }}
---
{{ include "ledgermq.externalService" (dict "root" $root "host" $name "component" $component "ports" $ports "selector" $leads "notReady" true) }}
{{- range until (int $group.replicas) }}
{{- $pod := printf "%s-%d" $name . }}
---
{{ include "ledgermq.externalService" (dict "root" $root "host" $pod "component" $component "ports" $ports "selector" (dict "statefulset.kubernetes.io/pod-name" $pod) "notReady" true) }}
{{- end }}
{{- end }}
---
{{ include "ledgermq.budget" (list $root $name $component $group) }}
{{- end }}
