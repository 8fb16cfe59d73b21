{{- $name := include "ledgermq.name" . }}
{{- $groups := include "ledgermq.groups" . | fromJsonArray }}
{{- $manager := .Values.tls.certManager }}
{{- if $manager.issuerRef }}
{{- $access := .Values.externalAccess }}
{{- $services := list (printf "%s-namesrv" $name) }}
{{- $hosts := list }}
{{- range $groups }}{{ $services = append $services .name }}{{ end }}
{{- range include "ledgermq.deployments" . | fromJsonArray }}
{{- if ne .component "console" }}
{{- $services = append $services (printf "%s-%s" $name .component) }}
{{- range list .values.ingress .values.route }}{{ if and . .enabled }}{{ $hosts = append $hosts .host }}{{ end }}{{ end }}
{{- end }}
{{- end }}
{{- if and $access.enabled $access.domain }}{{ $hosts = append $hosts (printf "*.%s" $access.domain) }}{{ end }}
{{- $names := list }}
{{- range $services }}
{{- $host := printf "%s.%s.svc" . $.Release.Namespace }}
{{- $names = concat $names (list $host (printf "%s.%s" $host $.Values.clusterDomain)) }}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "ledgermq.metadata" (list . (printf "%s-tls" $name) "" dict) }}
spec:
  {{- merge dict $manager.spec (dict "secretName" (include "ledgermq.tlsSecret" .) "issuerRef" $manager.issuerRef "dnsNames" (concat $names $hosts $manager.dnsNames | uniq) "usages" (list "digital signature" "key encipherment" "server auth")) | toYaml | nindent 2 }}
{{- end }}
{{- if .Values.memberTls.certManager }}
{{- /* An authority of its own, because members admit every certificate that it signs. */}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "ledgermq.metadata" (list . (printf "%s-self-signed" $name) "" dict) }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "ledgermq.metadata" (list . (printf "%s-members-ca" $name) "" dict) }}
spec:
  secretName: {{ $name }}-members-ca
  issuerRef: { kind: Issuer, name: {{ $name }}-self-signed }
  isCA: true
  commonName: {{ $name }} authority
  duration: 87600h
  # Keeping the key lets members with the old and the renewed CA trust each other.
  privateKey: { rotationPolicy: Never }
---
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "ledgermq.metadata" (list . (printf "%s-members" $name) "" dict) }}
spec:
  ca: { secretName: {{ $name }}-members-ca }
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "ledgermq.metadata" (list . (printf "%s-members-tls" $name) "" dict) }}
spec:
  secretName: {{ include "ledgermq.memberSecret" . }}
  issuerRef: { kind: Issuer, name: {{ $name }}-members }
  commonName: {{ $name }} member
  usages: [digital signature, key encipherment, server auth, client auth]
{{- end }}
