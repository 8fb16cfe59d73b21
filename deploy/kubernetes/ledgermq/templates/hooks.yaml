{{- /* The state that the steps of src/launch/kubernetes bring about, as JSON. */}}
{{- define "ledgermq.plan" -}}
{{- $values := .Values -}}
{{- $sets := list -}}
{{- $groups := list -}}
{{- if not $values.nameServers.external -}}
{{- $sets = list (dict "name" (printf "%s-namesrv" (include "ledgermq.name" .)) "replicas" $values.nameServers.replicas "claim" (include "ledgermq.claim" (list "data" $values.nameServers.storage) | fromYaml)) -}}
{{- end -}}
{{- range include "ledgermq.groups" . | fromJsonArray -}}
{{- $sets = append $sets (dict "name" .name "replicas" .replicas "isReplicated" true "claim" (include "ledgermq.claim" (list "store" .storage) | fromYaml)) -}}
{{- $spreads := and .spreadTopics (not (empty (or .suffix $values.nameServers.external))) (not $values.restore.enabled) -}}
{{- $groups = append $groups (dict "name" .name "members" .replicas "address" (printf "%s.%s.svc:10911" .name $.Release.Namespace) "spreads" $spreads "drains" (not (empty .drain))) -}}
{{- end -}}
{{- $deployments := list -}}
{{- range include "ledgermq.deployments" . | fromJsonArray -}}
{{- if not (.values.autoscaling).enabled -}}
{{- $deployments = append $deployments (dict "name" (printf "%s-%s" (include "ledgermq.name" $) .component) "replicas" (dig "replicas" 1 .values)) -}}
{{- end -}}
{{- end -}}
{{- $credentials := ternary (include "ledgermq.credentials" .) "" (empty $values.auth.existingSecret) -}}
{{- $certificates := list -}}
{{- with include "ledgermq.generatedTlsSecret" . -}}
{{- /* For kubectl port-forward, and the address that proxies advertise. */ -}}
{{- $more := compact (list "localhost" "127.0.0.1" (get $values.proxies.config "remotingAccessAddr")) -}}
{{- $hosts := concat (include "ledgermq.hosts" $ | fromJsonArray) $more ($values.tls.hosts | default list) | uniq -}}
{{- $certificates = append $certificates (dict "secret" . "purpose" "servers" "hosts" $hosts) -}}
{{- end -}}
{{- with include "ledgermq.generatedMemberSecret" . -}}
{{- $certificates = append $certificates (dict "secret" . "purpose" "members") -}}
{{- end -}}
{{- $usesTls := and $values.tls.enabled $values.tls.internal -}}
{{- $protection := dict
  "accounts" $values.auth.enabled "requiresRaftSecret" $values.auth.requireRaftSecret
  "usesTls" $usesTls "verifiesTls" (and $usesTls $values.tls.verify)
  "requiresMemberTls" (and $values.memberTls.enforce (not (empty (include "ledgermq.memberSecret" .))))
  "guessesClients" (and $values.networkPolicy.enabled (not (hasKey $values.networkPolicy "clients")))
-}}
{{- $selector := printf "app.kubernetes.io/name=%s,app.kubernetes.io/instance=%s" .Chart.Name .Release.Name -}}
{{- merge (dict "selector" $selector "credentials" $credentials "certificates" $certificates "protection" $protection "sets" $sets "deployments" $deployments "groups" $groups "topics" $values.topics "users" $values.users) (pick $values.hooks "healthySeconds" "timeoutSeconds") | toJson }}
{{- end }}

{{- /* The configuration files that `prepare` validates, as JSON: src/launch/kubernetes/configs.ts. */}}
{{- define "ledgermq.configs" -}}
{{- $values := .Values -}}
{{- $accountKeys := ternary (list "initAuthenticationUser" "innerClientAuthenticationCredentials" "raftSecret") list $values.auth.enabled -}}
{{- $configs := list -}}
{{- range $group := include "ledgermq.groups" . | fromJsonArray -}}
{{- $value := ternary (printf "extraGroups.%s" (trimPrefix "-" .suffix)) "brokers" (not (empty .suffix)) -}}
{{- $configs = append $configs (dict "part" "broker" "value" $value "text" (include "ledgermq.brokerConf" (list $ $group)) "secretKeys" (concat $accountKeys (keys (.secretConfig | default dict) | sortAlpha))) -}}
{{- end -}}
{{- if not $values.nameServers.external -}}
{{- $configs = append $configs (dict "part" "namesrv" "value" "nameServers" "text" $values.nameServers.config "secretKeys" (concat $accountKeys (keys ($values.nameServers.secretConfig | default dict) | sortAlpha))) -}}
{{- end -}}
{{- range include "ledgermq.deployments" . | fromJsonArray -}}
{{- if eq .component "proxy" -}}
{{- $configs = append $configs (dict "part" "proxy" "value" "proxies" "text" (include "ledgermq.proxyConf" $) "secretKeys" list) -}}
{{- else if ne .component "console" -}}
{{- $configs = append $configs (dict "part" .component "value" .component "text" .values.config "secretKeys" (keys (.values.secretConfig | default dict) | sortAlpha)) -}}
{{- end -}}
{{- end -}}
{{- toJson $configs }}
{{- end }}

{{- /* (list $ NAME COMPONENT EVENTS WEIGHT) */}}
{{- define "ledgermq.hookMetadata" -}}
{{- $root := first . -}}
{{- /* A test's pod stays for `helm test --logs`. */}}
{{- $policy := ternary "before-hook-creation" "before-hook-creation,hook-succeeded" (eq (index . 3) "test") -}}
{{- $annotations := dict "helm.sh/hook" (index . 3) "helm.sh/hook-weight" (index . 4) "helm.sh/hook-delete-policy" $policy -}}
{{- include "ledgermq.metadata" (list $root (index . 1) (index . 2) (merge (dict "annotations" $annotations) (pick $root.Values.hooks "labels" "annotations"))) }}
{{- end }}

{{- $name := include "ledgermq.name" . }}
{{- $own := .Values.hooks }}
{{- $text := include "ledgermq.plan" . }}
{{- $plan := fromJson $text }}
{{- /* Kubernetes would expand $(NAME). */}}
{{- $env := list (dict "name" "LEDGERMQ_PLAN" "value" (replace "$" "$$" $text)) }}
{{- $signed := $env }}
{{- if .Values.auth.enabled }}{{ $signed = concat $env (include "ledgermq.accounts" (list . "TOOLS") | fromYamlArray) }}{{ end }}
{{- $never := dict "restartPolicy" "Never" }}

{{- if $own.enabled }}
{{- $account := $own.serviceAccountName | default (printf "%s-hooks" $name) }}
{{- $always := "pre-install,pre-upgrade,pre-rollback,post-install,post-upgrade" }}
{{- if not $own.serviceAccountName }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "ledgermq.hookMetadata" (list . $account "hook" $always "-2") }}
{{- end }}
{{- if .Values.rbac.create }}
{{- $sets := list }}
{{- $claims := list }}
{{- $pods := list }}
{{- range $set := $plan.sets }}
{{- $sets = append $sets $set.name }}
{{- range until 16 }}{{ $pods = append $pods (printf "%s-%d" $set.name .) }}{{ end }}
{{- range until 16 }}{{ $claims = append $claims (printf "%s-%s-%d" $set.claim.metadata.name $set.name .) }}{{ end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "ledgermq.hookMetadata" (list . (printf "%s-hooks" $name) "hook" $always "-2") }}
rules:
  # A server-side apply names its object, so even `create` is limited to these.
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: {{ toJson $sets }}
    verbs: [get, delete, create, patch]
  - apiGroups: ['']
    resources: [persistentvolumeclaims]
    resourceNames: {{ toJson $claims }}
    verbs: [get, patch, delete]
  - apiGroups: ['']
    resources: [pods]
    resourceNames: {{ toJson $pods }}
    verbs: [get, delete]
  # The values do not name the groups that they remove.
  - { apiGroups: [apps], resources: [statefulsets], verbs: [list] }
  - { apiGroups: [''], resources: [pods], verbs: [list] }
  {{- with $plan.deployments }}
  - apiGroups: [apps]
    resources: [deployments]
    resourceNames: [{{ range $i, $each := . }}{{ if $i }}, {{ end }}{{ $each.name }}{{ end }}]
    verbs: [get, patch]
  {{- end }}
  - apiGroups: ['']
    resources: [services]
    resourceNames: {{ toJson $sets }}
    verbs: [get]
  {{- if $plan.protection.guessesClients }}
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    resourceNames: {{ toJson $sets }}
    verbs: [get]
  {{- end }}
  {{- $secrets := list $plan.credentials }}
  {{- range $plan.certificates }}{{ $secrets = append $secrets .secret }}{{ end }}
  {{- with compact $secrets }}
  - apiGroups: ['']
    resources: [secrets]
    resourceNames: {{ toJson . }}
    verbs: [get, create, patch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "ledgermq.hookMetadata" (list . (printf "%s-hooks" $name) "hook" $always "-1") }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-hooks }
subjects:
  - { kind: ServiceAccount, name: {{ $account }}, namespace: {{ quote .Release.Namespace }} }
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "ledgermq.hookMetadata" (list . (printf "%s-hooks" $name) "hook" $always "-1") }}
spec:
  podSelector:
    matchLabels: {{- include "ledgermq.selector" (list . "hook") | nindent 6 }}
  {{- include "ledgermq.egress" . | nindent 2 }}
{{- end }}
---
{{- /* A Secret, because users may have put a password into a part's config. */}}
apiVersion: v1
kind: Secret
{{ include "ledgermq.hookMetadata" (list . (printf "%s-prepare" $name) "hook" "pre-install,pre-upgrade" "-1") }}
stringData:
  configs: {{ include "ledgermq.configs" . | quote }}
{{- $configs := dict "name" "LEDGERMQ_CONFIGS" "valueFrom" (dict "secretKeyRef" (dict "name" (printf "%s-prepare" $name) "key" "configs")) }}
{{- $finish := $signed }}
{{- range $i, $user := .Values.users }}
{{- $finish = append $finish (dict "name" (printf "PASSWORD_%d" $i) "valueFrom" (dict "secretKeyRef" $user.passwordSecret)) }}
{{- end }}
{{- range $step, $events := dict "prepare" "pre-install,pre-upgrade" "revert" "pre-rollback" "finish" "post-install,post-upgrade" }}
{{- /* The release's Secrets may not exist before it is applied. */}}
{{- $isBefore := ne $step "finish" }}
---
apiVersion: batch/v1
kind: Job
{{ include "ledgermq.hookMetadata" (list $ (printf "%s-%s" $name $step) "hook" $events "0") }}
spec:
  # The step does its own waiting and retrying. Only an evicted pod is replaced.
  backoffLimit: 0
  podFailurePolicy:
    rules: [{ action: Ignore, onPodConditions: [{ type: DisruptionTarget, status: 'True' }] }]
  # Also ends a Job whose pod never starts, for example because its image cannot be pulled.
  activeDeadlineSeconds: {{ int64 $own.deadlineSeconds }}
  ttlSecondsAfterFinished: 86400
  template:
    {{- include "ledgermq.pod" (dict
      "root" $ "component" "hook" "values" $own "account" $account "offline" $isBefore "spec" $never
      "containers" (list (dict "name" $step "command" (list "runserver.sh" "mqchart" $step)))
      "env" (get (dict "prepare" (append $env $configs) "revert" $env "finish" $finish) $step)
    ) | nindent 4 }}
{{- end }}
{{- end }}
{{- $pod := include "ledgermq.pod" (dict
  "root" . "component" "test" "values" $own "env" $signed
  "spec" (merge (dict "activeDeadlineSeconds" (int64 $own.deadlineSeconds)) $never)
  "containers" (list (dict "name" "test" "command" (list "runserver.sh" "mqchart" "test")))
) | fromYaml }}
{{- $head := include "ledgermq.hookMetadata" (list . (printf "%s-test" $name) "test" "test" "0") | fromYaml }}
---
apiVersion: v1
kind: Pod
{{ merge $head $pod | toYaml }}
