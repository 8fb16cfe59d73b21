{{- /* Combinations that values.schema.json cannot reject with a useful sentence. */}}
{{- $values := .Values }}
{{- if not $values.hooks }}
{{- fail "The values lack this chart's defaults: use --reset-then-reuse-values instead of --reuse-values" }}
{{- end }}
{{- $tls := $values.tls }}
{{- $source := $values.restore.source | default $values.backup.destination }}
{{- range list
  (list (and (not $tls.enabled) (or $tls.existingSecret $tls.certManager.issuerRef)) "tls has a certificate: set tls.enabled=true too")
  (list (and $tls.existingSecret $tls.certManager.issuerRef) "Set either tls.existingSecret or tls.certManager.issuerRef")
  (list (and $tls.enabled $tls.enforce (not $tls.internal)) "tls.internal=false needs tls.enforce=false: the servers would reject each other")
  (list (and $values.memberTls.existingSecret $values.memberTls.certManager) "Set either memberTls.existingSecret or memberTls.certManager")
  (list (and $values.users (not $values.auth.enabled)) "users needs auth.enabled=true")
  (list (and $values.auth.existingSecret (not (include "ledgermq.credentials" .))) "auth has a Secret: set auth.enabled=true too")
  (list (eq $values.auth.adminUser $values.auth.innerUser) "auth.adminUser and auth.innerUser must differ")
  (list (and (not $values.hooks.enabled) (or $values.users $values.topics)) "users and topics need hooks.enabled=true")
  (list (and (not $values.hooks.enabled) (include "ledgermq.credentials" .) (not $values.auth.existingSecret)) "A hook makes the passwords: set hooks.enabled=true, or auth.existingSecret")
  (list (and (not $values.hooks.enabled) $tls.enabled $tls.verify (not (include "ledgermq.tlsSecret" .))) "A hook makes the certificate: set hooks.enabled=true, tls.existingSecret, or tls.enabled=false")
  (list (and (not $values.hooks.enabled) (include "ledgermq.generatedMemberSecret" .)) "A hook makes the members' certificate: set hooks.enabled=true, memberTls.existingSecret, or memberTls.generate=false")
  (list (and (not $values.hooks.enabled) $values.networkPolicy.enabled (not (hasKey $values.networkPolicy "clients"))) "Without hooks, nothing notices that a new network policy locks clients out: set networkPolicy.clients, or networkPolicy.enabled=false")
  (list (and $values.nameServers.external $values.auth.enabled (not $values.auth.existingSecret)) "Releases that share name servers need the same passwords: set auth.existingSecret")
  (list (and $values.nameServers.external $tls.verify (include "ledgermq.generatedTlsSecret" .)) "Releases that share name servers need the same CA: set tls.existingSecret, such as to the other release's <name>-server-certificate")
  (list (and $tls.hosts (not (include "ledgermq.generatedTlsSecret" .))) "tls.hosts applies only to the generated certificate: for cert-manager, set tls.certManager.dnsNames")
  (list (and $values.backup.enabled (not $values.backup.destination)) "backup.enabled needs backup.destination, such as s3://bucket/path")
  (list (and $values.restore.enabled (not $source)) "restore.enabled needs restore.source, such as s3://bucket/path")
  (list (and $values.monitoring.serviceMonitor.enabled $values.monitoring.podMonitor.enabled) "Enable either monitoring.serviceMonitor or monitoring.podMonitor: both would count each metric twice")
}}
{{- if first . }}{{ fail (last .) }}{{ end }}
{{- end }}
{{- range $values.users }}
{{- if has .name (list $values.auth.adminUser $values.auth.innerUser) }}
{{- fail (printf "users: %s is an account of auth, whose Secret has its password" .name) }}
{{- end }}
{{- end }}
{{- range include "ledgermq.groups" . | fromJsonArray }}
{{- if and .drain (not $values.hooks.enabled) }}{{ fail "drain needs hooks.enabled=true" }}{{ end }}
{{- end }}
{{- range $key, $own := $values.extraGroups }}
{{- if and $values.brokers.drain (not $values.brokers.replicas) (not (hasKey ($own | default dict) "replicas")) }}
{{- fail (printf "Set extraGroups.%s.replicas: the group would inherit 0 from the drained one, and stop" $key) }}
{{- end }}
{{- end }}
