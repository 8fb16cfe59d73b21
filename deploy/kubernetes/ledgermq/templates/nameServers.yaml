{{- if not .Values.nameServers.external }}
{{- $name := printf "%s-namesrv" (include "ledgermq.name" .) }}
{{- $own := .Values.nameServers }}
{{- $ports := list (dict "name" "namesrv" "port" 9876) }}
{{- $env := list }}
{{- if .Values.auth.enabled }}{{ $env = include "ledgermq.accounts" (list . "ADMIN" "INNER") | fromYamlArray }}{{ end }}
{{- $container := dict
  "name" "namesrv" "command" (list "sh" "/etc/ledgermq/start.sh" "namesrv")
  "ports" (list (dict "name" "namesrv" "containerPort" 9876))
  "readinessProbe" (dict "tcpSocket" (dict "port" "namesrv") "periodSeconds" 2)
  "livenessProbe" (dict "tcpSocket" (dict "port" "namesrv") "periodSeconds" 10 "failureThreshold" 6)
}}
{{ include "ledgermq.settings" (list . $name "namesrv" $own (dict "namesrv.conf" $own.config)) }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "ledgermq.metadata" (list . $name "namesrv" $own) }}
spec:
  replicas: {{ $own.replicas }}
  serviceName: {{ $name }}-pods
  podManagementPolicy: Parallel
  # Brokers register with a new one within 30 s.
  minReadySeconds: {{ dig "minReadySeconds" 30 $own }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ $own.storage.whenDeleted | default "Retain" }}
    whenScaled: Retain
  selector:
    matchLabels: {{- include "ledgermq.selector" (list . "namesrv") | nindent 6 }}
  template:
    {{- include "ledgermq.pod" (dict
      "root" . "component" "namesrv" "values" $own "serves" true "containers" (list $container)
      "env" $env "mounts" (list (dict "name" "data" "mountPath" "/home/rocketmq/namesrv"))
      "config" $name "checksum" (print "namesrv" $own.config)
    ) | nindent 4 }}
  volumeClaimTemplates:
    - {{ include "ledgermq.claim" (list "data" $own.storage) | indent 6 | trim }}
---
{{ include "ledgermq.service" (dict "root" . "name" $name "component" "namesrv" "values" $own.service "ports" $ports) }}
---
{{- /* For brokers, which register with each name server. */}}
{{ include "ledgermq.service" (dict "root" . "name" (printf "%s-pods" $name) "component" "namesrv" "values" (dict "clusterIP" "None") "ports" $ports) }}
{{- if .Values.externalAccess.enabled }}
---
{{ include "ledgermq.externalService" (dict "root" . "host" $name "component" "namesrv" "ports" $ports) }}
{{- end }}
---
{{ include "ledgermq.budget" (list . $name "namesrv" $own) }}
{{- end }}
