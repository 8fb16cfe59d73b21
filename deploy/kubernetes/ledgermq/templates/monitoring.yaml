{{- $name := include "ledgermq.name" . }}
{{- $monitoring := .Values.monitoring }}
{{- range $kind, $own := dict "ServiceMonitor" $monitoring.serviceMonitor "PodMonitor" $monitoring.podMonitor }}
{{- if $own.enabled }}
{{- $isService := eq $kind "ServiceMonitor" }}
---
apiVersion: monitoring.coreos.com/v1
kind: {{ $kind }}
{{ include "ledgermq.metadata" (list $ $name "" $own) }}
spec:
  # The alerts match "ledgermq" in the job name.
  jobLabel: app.kubernetes.io/name
  namespaceSelector: { matchNames: [{{ quote $.Release.Namespace }}] }
  selector:
    matchLabels:
      {{- include "ledgermq.selector" (list $ "") | nindent 6 }}
      {{- if $isService }}
      ledgermq/metrics: 'true'
      {{- end }}
  {{ ternary "endpoints" "podMetricsEndpoints" $isService }}:
    - {{ merge (dict "port" "metrics") (pick $own "interval" "scrapeTimeout" "relabelings" "metricRelabelings") | toJson }}
{{- end }}
{{- end }}
{{- with $own := $monitoring.prometheusRule }}
{{- if .enabled }}
{{- $spec := $.Files.Get "files/ledgermq.rules.yml" | fromYaml }}
{{- $known := list }}
{{- range $group := $spec.groups }}
{{- $rules := list }}
{{- range $group.rules }}
{{- $known = append $known .alert }}
{{- if not (has .alert $own.without) }}
{{- $rules = append $rules (mergeOverwrite . (dict "labels" $own.alertLabels)) }}
{{- end }}
{{- end }}
{{- $_ := set $group "rules" $rules }}
{{- end }}
{{- range .without }}
{{- if not (has . $known) }}{{ fail (printf "monitoring.prometheusRule.without: there is no alert %s" .) }}{{ end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "ledgermq.metadata" (list $ $name "" .) }}
spec: {{- toYaml $spec | nindent 2 }}
{{- end }}
{{- end }}
{{- with $monitoring.grafanaDashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
{{ include "ledgermq.metadata" (list $ (printf "%s-dashboard" $name) "" .) }}
data:
  ledgermq.json: {{ $.Files.Get "files/grafana.json" | quote }}
{{- end }}
{{- end }}
