{{- /* Proxies, gateways and the console. */}}
{{- $root := . }}
{{- $auth := .Values.auth }}
{{- range include "ledgermq.deployments" . | fromJsonArray }}
{{- $component := .component }}
{{- $own := .values }}
{{- $name := printf "%s-%s" (include "ledgermq.name" $root) $component }}
{{- $isConsole := eq $component "console" }}
{{- $scaling := $own.autoscaling | default dict }}

{{- $clusterKey := ternary "rocketmq.config.clusterName" "rocketMQClusterName" $isConsole }}
{{- $cluster := ternary (printf "%s=%s\n" $clusterKey $root.Values.clusterName) "" $auth.enabled }}
{{- $files := dict (printf "%s.conf" $component) (print $cluster $own.config) }}
{{- $accounts := ternary (list (ternary "TOOLS" "INNER" $isConsole)) list $auth.enabled }}
{{- $mounts := list }}
{{- $volumes := list }}
{{- $service := $own.service | default dict }}
{{- if eq $component "proxy" }}
{{- /* start.sh puts the account before the first key. */}}
{{- $files = dict "rmq-proxy.json" (include "ledgermq.proxyConf" $root) }}
{{- with $own.serviceType }}{{ $service = merge $service (dict "type" .) }}{{ end }}
{{- else if $isConsole }}
{{- $files = dict "console.conf" (printf "rocketmq.config.loginRequired=%t\n%s%s" $own.login $cluster $own.config) }}
{{- $mounts = list (dict "name" "data" "mountPath" "/home/rocketmq/rocketmq-console") }}
{{- $volumes = list (ternary (dict "name" "data" "emptyDir" dict) (dict "name" "data" "persistentVolumeClaim" (dict "claimName" $name)) (empty $own.storage.size)) }}
{{- if $own.existingSecret }}
{{- $mounts = append $mounts (dict "name" "accounts" "mountPath" "/etc/ledgermq-accounts" "readOnly" true) }}
{{- $volumes = append $volumes (dict "name" "accounts" "secret" (dict "secretName" $own.existingSecret)) }}
{{- else if $own.login }}
{{- $accounts = append $accounts "ADMIN" }}
{{- end }}
{{- end }}

{{- $ports := list }}
{{- range .ports }}{{ $ports = append $ports (dict "name" .name "containerPort" .port) }}{{ end }}
{{- $port := dict "port" (last .ports).name }}
{{- $container := dict
  "name" $component "command" (list "sh" "/etc/ledgermq/start.sh" $component) "ports" $ports
  "readinessProbe" (dict "tcpSocket" $port "periodSeconds" 2)
  "startupProbe" (dict "tcpSocket" $port "periodSeconds" 2 "failureThreshold" 300)
  "livenessProbe" (dict "tcpSocket" $port "periodSeconds" 10 "failureThreshold" 6)
}}
{{- /* Services send new connections to an ending pod for some seconds. */}}
{{- if not $isConsole }}{{ $_ := set $container "lifecycle" (dict "preStop" (dict "exec" (dict "command" (list "sleep" "5")))) }}{{ end }}
---
{{ include "ledgermq.settings" (list $root $name $component $own $files) }}
---
apiVersion: apps/v1
kind: Deployment
{{ include "ledgermq.metadata" (list $root $name $component $own) }}
spec:
  {{- if not $scaling.enabled }}
  replicas: {{ dig "replicas" 1 $own }}
  {{- end }}
  {{- with $own.minReadySeconds }}
  minReadySeconds: {{ . }}
  {{- end }}
  {{- if $isConsole }}
  # The old pod must release the volume first.
  strategy:
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
  {{- end }}
  selector:
    matchLabels: {{- include "ledgermq.selector" (list $root $component) | nindent 6 }}
  template:
    {{- include "ledgermq.pod" (dict
      "root" $root "component" $component "values" $own "serves" (not $isConsole)
      "containers" (list $container) "mounts" $mounts "volumes" $volumes
      "env" (include "ledgermq.accounts" (prepend $accounts $root) | fromYamlArray)
      "config" $name "checksum" (toJson $files) "spec" (dict "terminationGracePeriodSeconds" 45)
    ) | nindent 4 }}
---
{{ include "ledgermq.service" (dict "root" $root "name" $name "component" $component "values" $service "ports" .ports) }}
---
{{ include "ledgermq.budget" (list $root $name $component $own) }}
{{- if and $isConsole $own.storage.size }}
{{- $storage := deepCopy $own.storage }}
{{- if ne ($storage.whenDeleted | default "Retain") "Delete" }}
{{- $storage = merge $storage (dict "annotations" (dict "helm.sh/resource-policy" "keep")) }}
{{- end }}
---
apiVersion: v1
kind: PersistentVolumeClaim
{{ include "ledgermq.metadata" (list $root $name $component $storage) }}
spec: {{ (include "ledgermq.claim" (list $name $storage) | fromYaml).spec | toJson }}
{{- end }}
{{- if $scaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
{{ include "ledgermq.metadata" (list $root $name $component dict) }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: {{ $name }} }
  minReplicas: {{ $own.replicas }}
  maxReplicas: {{ $scaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: Utilization, averageUtilization: {{ $scaling.cpuPercent | default 80 }} }
{{- end }}
{{- end }}
