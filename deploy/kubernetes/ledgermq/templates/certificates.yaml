{{- $name := include "ledgermq.name" . }}
{{- $manager := .Values.tls.certManager }}
{{- if $manager.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "ledgermq.metadata" (list . (printf "%s-tls" $name) "" dict) }}
spec:
  {{- merge dict $manager.spec (dict "secretName" (include "ledgermq.tlsSecret" .) "issuerRef" $manager.issuerRef "dnsNames" (concat (include "ledgermq.hosts" . | fromJsonArray) $manager.dnsNames | uniq) "usages" (list "digital signature" "key encipherment" "server auth")) | toYaml | nindent 2 }}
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
