{{- /* Ingresses and routes of the Gateway API, for console, gRPC and MQTT over WebSocket. */}}
{{- $root := . }}
{{- /*
Annotations for ingress-nginx, whose defaults are 1 MiB and 60 s. It adds up all messages of a gRPC
stream, so the proxy's own limits apply instead. A telemetry stream or an MQTT connection may be
silent for hours. The console accepts 16 MiB.
*/}}
{{- $silence := dict "proxy-read-timeout" "86400" "proxy-send-timeout" "86400" }}
{{- $nginx := dict "proxy" (merge (dict "proxy-body-size" "0") $silence) "mqtt" $silence "console" (dict "proxy-body-size" "16m") }}
{{- range include "ledgermq.deployments" . | fromJsonArray }}
{{- $component := .component }}
{{- $name := printf "%s-%s" (include "ledgermq.name" $root) $component }}
{{- $port := .web }}
{{- $isGrpc := eq $component "proxy" }}
{{- $isTls := and $root.Values.tls.enabled $root.Values.tls.enforce (ne $component "console") }}
{{- range $kind, $own := pick .values "ingress" "route" }}
{{- if and $own.enabled (not $own.host) }}{{ fail (printf "The %s of %s needs a host" $kind $name) }}{{ end }}
{{- end }}
{{- with .values.ingress }}
{{- if .enabled }}
{{- $protocol := print (ternary "GRPC" "HTTP" $isGrpc) (ternary "S" "" $isTls) }}
{{- $annotations := dict }}
{{- range $key, $value := merge (dict "backend-protocol" $protocol) (get $nginx $component) }}
{{- $_ := set $annotations (print "nginx.ingress.kubernetes.io/" $key) $value }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
{{ include "ledgermq.metadata" (list $root $name $component (merge . (dict "annotations" $annotations))) }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- if .tlsSecret }}
  tls: [{ hosts: [{{ quote .host }}], secretName: {{ quote .tlsSecret }} }]
  {{- end }}
  rules:
    - host: {{ quote .host }}
      http:
        paths:
          - path: {{ .path | default "/" | quote }}
            pathType: Prefix
            backend: { service: { name: {{ $name }}, port: { name: {{ $port.name }} } } }
{{- end }}
{{- end }}
{{- with .values.route }}
{{- if .enabled }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: {{ ternary "GRPCRoute" "HTTPRoute" $isGrpc }}
{{ include "ledgermq.metadata" (list $root $name $component .) }}
spec:
  parentRefs: {{ required (printf "The route of %s needs parentRefs" $name) .parentRefs | toJson }}
  hostnames: [{{ quote .host }}]
  rules:
    - backendRefs: [{ name: {{ $name }}, port: {{ $port.port }} }]
      {{- if not $isGrpc }}
      matches: [{ path: { type: PathPrefix, value: {{ .path | default "/" | quote }} } }]
      {{- end }}
{{- if and $isTls .caConfigMap }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
{{ include "ledgermq.metadata" (list $root $name $component dict) }}
spec:
  targetRefs: [{ group: '', kind: Service, name: {{ $name }}, sectionName: {{ $port.name }} }]
  validation:
    hostname: {{ $name }}.{{ $root.Release.Namespace }}.svc
    caCertificateRefs: [{ group: '', kind: ConfigMap, name: {{ quote .caConfigMap }} }]
{{- else if $isTls }}
{{- fail (printf "The route to %s has to use TLS: name a ConfigMap with ca.crt in its caConfigMap, or set tls.enforce=false" $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
