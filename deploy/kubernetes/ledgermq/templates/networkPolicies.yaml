{{- /* The `egress` of a NetworkPolicy. */}}
{{- define "ledgermq.egress" -}}
policyTypes: [Ingress, Egress]
egress:
  {{- with .Values.networkPolicy.egress }}
  - ports: [{ port: 53, protocol: UDP }, { port: 53, protocol: TCP }]
  - to: [{ podSelector: { matchLabels: { app.kubernetes.io/name: {{ $.Chart.Name }} } } }]
  {{- toYaml . | nindent 2 }}
  {{- else }}
  - {}
  {{- end }}
{{- end }}

{{- /* One entry of `ingress`, or none without peers: an empty `from` would admit everybody. (list PEERS PORT ...) */}}
{{- define "ledgermq.admit" -}}
{{- if first . -}}
- from: {{ toJson (first .) }}
  ports: [{{ range $i, $port := rest . }}{{ if $i }}, {{ end }}{ port: {{ $port }} }{{ end }}]
{{- end }}
{{- end }}

{{- /* (list $ NAME COMPONENT RULES), where each rule is an argument of ledgermq.admit. */}}
{{- define "ledgermq.networkPolicy" -}}
{{- $root := first . -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "ledgermq.metadata" (list $root (index . 1) (index . 2) dict) }}
spec:
  podSelector:
    matchLabels: {{- include "ledgermq.selector" (list $root (index . 2)) | nindent 6 }}
  {{- include "ledgermq.egress" $root | nindent 2 }}
  {{- $rules := "" }}
  {{- range index . 3 }}{{ with include "ledgermq.admit" . }}{{ $rules = print $rules "\n" . }}{{ end }}{{ end }}
  {{- with trim $rules }}
  ingress: {{- nindent 4 . }}
  {{- end }}
{{- end }}

{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $name := include "ledgermq.name" . }}
{{- $clients := prepend $policy.clients (dict "podSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" .Chart.Name))) }}
{{- range include "ledgermq.groups" . | fromJsonArray }}
{{- $members := list (dict "podSelector" (dict "matchLabels" (include "ledgermq.selector" (list $ .component) | fromYaml))) }}
---
{{ include "ledgermq.networkPolicy" (list $ .name .component (list (list $members 40911) (list $clients 10911 10909) (list $policy.monitoring 5557))) }}
{{- end }}
{{- if not .Values.nameServers.external }}
---
{{ include "ledgermq.networkPolicy" (list $ (printf "%s-namesrv" $name) "namesrv" (list (list $clients 9876))) }}
{{- end }}
{{- range include "ledgermq.deployments" . | fromJsonArray }}
{{- $rule := list (ternary list $clients (eq .component "console")) }}
{{- range .ports }}{{ $rule = append $rule .port }}{{ end }}
{{- $rules := list $rule }}
{{- with .web }}{{ $rules = append $rules (list $policy.ingressControllers .port) }}{{ end }}
---
{{ include "ledgermq.networkPolicy" (list $ (printf "%s-%s" $name .component) .component $rules) }}
{{- end }}
{{- if .Values.backup.enabled }}
---
{{ include "ledgermq.networkPolicy" (list $ (printf "%s-backup" $name) "backup" list) }}
{{- end }}
---
{{ include "ledgermq.networkPolicy" (list $ (printf "%s-test" $name) "test" list) }}
{{- end }}
