{{- $own := .Values.backup }}
{{- if $own.enabled }}
{{- $containers := list }}
{{- /* By the leaders' Services, because the cluster may have groups of other releases. */}}
{{- range include "ledgermq.groups" . | fromJsonArray }}
{{- if or .replicas (not .drain) }}
{{- $command := list "mqadmin" "backup" "-b" (printf "%s.%s.svc:10911" .name $.Release.Namespace) "-d" $own.destination }}
{{- with $own.keepDays }}{{ $command = concat $command (list "--keepDays" (toString .)) }}{{ end }}
{{- with $own.keepLast }}{{ $command = concat $command (list "--keepLast" (toString .)) }}{{ end }}
{{- $containers = append $containers (merge (dict "name" (print "backup" .suffix) "command" $command) (include "ledgermq.s3" $own.s3 | fromYaml)) }}
{{- end }}
{{- end }}
{{- $env := list }}
{{- if .Values.auth.enabled }}{{ $env = include "ledgermq.accounts" (list . "TOOLS") | fromYamlArray }}{{ end }}
apiVersion: batch/v1
kind: CronJob
{{ include "ledgermq.metadata" (list . (printf "%s-backup" (include "ledgermq.name" .)) "backup" $own) }}
spec:
  schedule: {{ quote $own.schedule }}
  {{- with $own.timeZone }}
  timeZone: {{ quote . }}
  {{- end }}
  suspend: {{ $own.suspend }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # Each attempt resumes the previous one.
      backoffLimit: 3
      # No later backup starts while this one runs.
      activeDeadlineSeconds: {{ int64 $own.timeoutSeconds }}
      template:
        {{- include "ledgermq.pod" (dict "root" . "component" "backup" "values" $own "containers" $containers "env" $env "spec" (dict "restartPolicy" "Never")) | nindent 8 }}
{{- end }}
