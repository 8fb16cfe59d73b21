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

{{- /* One entry of `ingress`, or none without peers: an empty `from` would admit everybody, as the peers "all" do. (list PEERS PORT ...) */}}
{{- define "ledgermq.admit" -}}
{{- if first . -}}
- from: {{ ternary list (first .) (kindIs "string" (first .)) | toJson }}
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
{{- $clients := prepend (dig "clients" (list (dict "podSelector" dict)) $policy) (dict "podSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" .Chart.Name))) }}
{{- /* The source of a connection through a load balancer is unknown, so by default accounts protect an exposed port. */}}
{{- $outsiders := ternary $clients "all" (hasKey $policy "clients") }}
{{- $isExternal := .Values.externalAccess.enabled }}
{{- /* The ports that admit everybody but have no accounts, by the value that names their peers. */}}
{{- $unprotected := dict }}
{{- $hasAccounts := .Values.auth.enabled }}
{{- if and (not $hasAccounts) (or $isExternal (include "ledgermq.isExposed" .Values.nameServers)) }}{{ $_ := set $unprotected "clients" "the cluster" }}{{ end }}
{{- range include "ledgermq.groups" . | fromJsonArray }}
{{- $members := list (dict "podSelector" (dict "matchLabels" (include "ledgermq.selector" (list $ .component) | fromYaml))) }}
---
{{ include "ledgermq.networkPolicy" (list $ .name .component (list (list $members 40911) (list (ternary $outsiders $clients $isExternal) 10911 10909) (list $policy.monitoring 5557))) }}
{{- end }}
{{- if not .Values.nameServers.external }}
{{- $isExposed := or $isExternal (not (empty (include "ledgermq.isExposed" .Values.nameServers))) }}
---
{{ include "ledgermq.networkPolicy" (list $ (printf "%s-namesrv" $name) "namesrv" (list (list (ternary $outsiders $clients $isExposed) 9876))) }}
{{- end }}
{{- range include "ledgermq.deployments" . | fromJsonArray }}
{{- $isConsole := eq .component "console" }}
{{- $isExposed := not (empty (include "ledgermq.isExposed" .values)) }}
{{- $hasEntrance := not (empty (or (.values.ingress).enabled (.values.route).enabled (and $isConsole $isExposed))) }}
{{- if not (ternary .values.login $hasAccounts $isConsole) }}
{{- if and $isExposed (not $isConsole) }}{{ $_ := set $unprotected "clients" (print "the " .component) }}{{ end }}
{{- if $hasEntrance }}{{ $_ := set $unprotected "ingressControllers" (print "the " .component) }}{{ end }}
{{- end }}
{{- $rule := list (ternary list (ternary $outsiders $clients $isExposed) $isConsole) }}
{{- range .ports }}{{ $rule = append $rule .port }}{{ end }}
{{- $rules := list $rule }}
{{- with .web }}{{ $rules = append $rules (list (dig "ingressControllers" (ternary "all" list $hasEntrance) $policy) .port) }}{{ end }}
---
{{ include "ledgermq.networkPolicy" (list $ (printf "%s-%s" $name .component) .component $rules) }}
{{- end }}
{{- range $key, $part := $unprotected }}
{{- if not (hasKey $policy $key) }}
{{- fail (printf "Anyone outside Kubernetes could use %s without an account: name who may in networkPolicy.%s, or set networkPolicy.enabled=false" $part $key) }}
{{- end }}
{{- end }}
{{- if .Values.backup.enabled }}
---
{{ include "ledgermq.networkPolicy" (list $ (printf "%s-backup" $name) "backup" list) }}
{{- end }}
---
{{ include "ledgermq.networkPolicy" (list $ (printf "%s-test" $name) "test" list) }}
{{- end }}
