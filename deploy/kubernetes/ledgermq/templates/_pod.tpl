{{- /* A part's values with those for all pods, as JSON: (list $ VALUES) */}}
{{- define "ledgermq.part" -}}
{{- $all := (first .).Values -}}
{{- $part := deepCopy (index . 1) -}}
{{- range list "nodeSelector" "affinity" "podLabels" "podAnnotations" "securityContext" "containerSecurityContext" "dnsConfig" -}}
{{- $_ := set $part . (mergeOverwrite (deepCopy (get $all . | default dict)) (get $part . | default dict)) -}}
{{- end -}}
{{- range list "tolerations" "topologySpreadConstraints" "extraEnv" "extraEnvFrom" "extraVolumes" "extraVolumeMounts" "hostAliases" -}}
{{- $_ := set $part . (concat (get $all . | default list) (get $part . | default list)) -}}
{{- end -}}
{{- range list "zoneSpread" "priorityClassName" "runtimeClassName" -}}
{{- $_ := set $part . (get $part . | default (get $all .)) -}}
{{- end -}}
{{- toJson $part }}
{{- end }}

{{- /*
A pod template. The argument is a dict:
  root, component, values
  containers, initContainers   own fields of the chart's containers; all get the common ones
  env, mounts, volumes         for all of these containers
  config                       name of the Secret with start.sh; checksum, of what restarts the pod
  serves                       whether it gets the key of the certificate for clients
  account                      its service account, if it uses the API
  spec, annotations            more fields of the pod
*/}}
{{- define "ledgermq.pod" -}}
{{- $root := .root -}}
{{- $all := $root.Values -}}
{{- $part := include "ledgermq.part" (list $root .values) | fromJson -}}
{{- $selector := include "ledgermq.selector" (list $root .component) | fromYaml -}}
{{- if and .account (not .config) -}}
{{- /* Hooks need the API's authority, and no other. */ -}}
{{- $kept := list -}}
{{- range $part.extraEnv }}{{ if ne .name "NODE_EXTRA_CA_CERTS" }}{{ $kept = append $kept . }}{{ end }}{{ end -}}
{{- $_ := set $part "extraEnv" $kept -}}
{{- end -}}
{{- $isJob := hasKey (.spec | default dict) "restartPolicy" -}}

{{- $volumes := prepend (.volumes | default list) (dict "name" "tmp" "emptyDir" dict) -}}
{{- $mounts := prepend (.mounts | default list) (dict "name" "tmp" "mountPath" "/tmp") -}}
{{- with .config -}}
{{- $volumes = append $volumes (dict "name" "config" "secret" (dict "secretName" .)) -}}
{{- $mounts = append $mounts (dict "name" "config" "mountPath" "/etc/ledgermq" "readOnly" true) -}}
{{- end -}}
{{- $env := list (dict "name" "NAMESRV_ADDR" "value" (include "ledgermq.nameServers" $root)) (dict "name" "LEDGERMQ_LOG_DIR" "value" "/dev/null") (dict "name" "LEDGERMQ_LOG_LEVEL" "value" $all.logging.level) (dict "name" "LEDGERMQ_LOG_FORMAT" "value" $all.logging.format) -}}
{{- if and $all.tls.enabled (not .offline) -}}
{{- $secret := include "ledgermq.tlsSecret" $root -}}
{{- $options := list (printf "-Dtls.enable=%t" $all.tls.internal) -}}
{{- $items := list -}}
{{- if and .serves $all.tls.enforce }}{{ $options = append $options "-Dtls.server.mode=enforcing" }}{{ end -}}
{{- if $secret }}{{ $options = append $options "-Dtls.test.mode.enable=false" }}{{ end -}}
{{- if and $secret .serves -}}
{{- $options = append $options "-Dtls.server.keyPath=/etc/ledgermq-tls/tls.key -Dtls.server.certPath=/etc/ledgermq-tls/tls.crt" -}}
{{- $items = list (dict "key" "tls.key" "path" "tls.key") (dict "key" "tls.crt" "path" "tls.crt") -}}
{{- end -}}
{{- if and $secret $all.tls.verify -}}
{{- $options = append $options "-Dtls.client.authServer=true -Dtls.client.trustCertPath=/etc/ledgermq-tls/ca.crt" -}}
{{- $items = append $items (dict "key" "ca.crt" "path" "ca.crt") -}}
{{- else -}}
{{- $options = append $options "-Dtls.client.authServer=false" -}}
{{- end -}}
{{- $env = append $env (dict "name" "JAVA_OPT_EXT" "value" (join " " $options)) -}}
{{- if $items -}}
{{- $volumes = append $volumes (dict "name" "tls" "secret" (dict "secretName" $secret "items" $items)) -}}
{{- $mounts = append $mounts (dict "name" "tls" "mountPath" "/etc/ledgermq-tls" "readOnly" true) -}}
{{- end -}}
{{- end -}}
{{- if .account -}}
{{- $env = append $env (dict "name" "NODE_EXTRA_CA_CERTS" "value" "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt") -}}
{{- end -}}
{{- if .config -}}
{{- $env = append $env (dict "name" "SETTING_KEYS" "value" (keys ($part.secretConfig | default dict) | sortAlpha | join " ")) -}}
{{- end -}}
{{- range $i, $key := keys ($part.secretConfig | default dict) | sortAlpha -}}
{{- $env = append $env (dict "name" (printf "SETTING_%d" $i) "valueFrom" (dict "secretKeyRef" (get $part.secretConfig $key))) -}}
{{- end -}}
{{- $shared := dict "all" $all "version" $root.Chart.AppVersion "part" $part "env" (concat $env (.env | default list)) "mounts" $mounts -}}

metadata:
  labels: {{- merge (deepCopy $selector) $part.podLabels $all.commonLabels | toYaml | nindent 4 }}
  {{- $annotations := merge dict $part.podAnnotations $all.commonAnnotations (.annotations | default dict) }}
  {{- with .checksum }}
  {{- $_ := set $annotations "checksum/config" (print . (keys ($part.secretConfig | default dict) | sortAlpha) ($root.Files.Get "files/start.sh") | sha256sum) }}
  {{- end }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  enableServiceLinks: false
  automountServiceAccountToken: {{ not (empty .account) }}
  {{- $spec := merge (pick $part "terminationGracePeriodSeconds") (.spec | default dict) }}
  {{- range $key, $value := merge (dict "imagePullSecrets" $all.imagePullSecrets "serviceAccountName" (.account | default $part.serviceAccountName)) (pick $part "nodeSelector" "tolerations" "priorityClassName" "runtimeClassName" "securityContext" "dnsConfig" "hostAliases") }}
  {{- if $value }}{{ $_ := set $spec $key $value }}{{ end }}
  {{- end }}
  {{- $affinity := $part.affinity }}
  {{- $spread := $part.topologySpreadConstraints }}
  {{- if not $isJob }}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) }}
  {{- if $part.onePerNode }}
  {{- $anti := $affinity.podAntiAffinity | default dict }}
  {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
  {{- $_ := set $affinity "podAntiAffinity" (set $anti $key (append (get $anti $key | default list) $term)) }}
  {{- else if not (hasKey $affinity "podAntiAffinity") }}
  {{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term))) }}
  {{- end }}
  {{- if and (not $spread) (ne $part.zoneSpread "none") }}
  {{- $spread = list (dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" (ternary "DoNotSchedule" "ScheduleAnyway" (eq $part.zoneSpread "required"))) }}
  {{- end }}
  {{- end }}
  {{- range $spread }}
  {{- if not .labelSelector }}{{ $_ := set . "labelSelector" (dict "matchLabels" $selector) }}{{ end }}
  {{- end }}
  {{- if $affinity }}{{ $_ := set $spec "affinity" $affinity }}{{ end }}
  {{- if $spread }}{{ $_ := set $spec "topologySpreadConstraints" $spread }}{{ end }}
  {{- with $spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- if or .initContainers $part.initContainers }}
  initContainers:
    {{- with $part.initContainers }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- range .initContainers }}
    {{- include "ledgermq.container" (list $shared .) | nindent 4 }}
    {{- end }}
  {{- end }}
  containers:
    {{- range .containers }}
    {{- include "ledgermq.container" (list $shared .) | nindent 4 }}
    {{- end }}
    {{- with $part.extraContainers }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  volumes: {{- concat $volumes ($part.extraVolumes | default list) | toYaml | nindent 4 }}
{{- end }}

{{- /* One of the chart's containers, as an entry of a list: (list SHARED OWN) */}}
{{- define "ledgermq.container" -}}
{{- $shared := first . -}}
{{- $part := $shared.part -}}
{{- $own := deepCopy (index . 1) -}}
{{- $image := $shared.all.image -}}
{{- $extraEnv := $part.extraEnv | default list -}}
{{- $replaced := dict -}}
{{- range $extraEnv }}{{ $_ := set $replaced .name true }}{{ end -}}
{{- range $probe := list "startupProbe" "livenessProbe" "readinessProbe" -}}
{{- with get $own $probe }}{{ $_ := mergeOverwrite . (get $part $probe | default dict) }}{{ end -}}
{{- end -}}
- name: {{ $own.name }}
  image: {{ ternary (printf "%s@%s" $image.repository $image.digest) (printf "%s:%s" $image.repository ($image.tag | default $shared.version | toString)) (not (empty $image.digest)) | quote }}
  imagePullPolicy: {{ $image.pullPolicy }}
  {{- omit $own "name" "env" "envFrom" | toYaml | nindent 2 }}
  terminationMessagePolicy: FallbackToLogsOnError
  {{- with $part.containerSecurityContext }}
  securityContext: {{ toJson . }}
  {{- end }}
  {{- with $part.resources }}
  resources: {{ toJson . }}
  {{- end }}
  env:
    {{- range concat $shared.env ($own.env | default list) }}
    {{- if not (hasKey $replaced .name) }}
    - {{ toJson . }}
    {{- end }}
    {{- end }}
    {{- range $extraEnv }}
    - {{ toJson . }}
    {{- end }}
  {{- with concat ($own.envFrom | default list) ($part.extraEnvFrom | default list) }}
  envFrom: {{ toJson . }}
  {{- end }}
  volumeMounts:
    {{- range concat $shared.mounts ($part.extraVolumeMounts | default list) }}
    - {{ toJson . }}
    {{- end }}
{{- end }}

{{- /* Variables with accounts, as a YAML list: (list $ ADMIN|INNER|TOOLS ...). TOOLS is that of mqadmin and the console. */}}
{{- define "ledgermq.accounts" -}}
{{- $root := first . -}}
{{- $auth := $root.Values.auth -}}
{{- $all := dict "ADMIN" (list "ADMIN_USER" $auth.adminUser "ADMIN_PASSWORD" "admin-password") "INNER" (list "INNER_USER" $auth.innerUser "INNER_PASSWORD" "inner-password") "TOOLS" (list "LEDGERMQ_ACCESS_KEY" $auth.adminUser "LEDGERMQ_SECRET_KEY" "admin-password") -}}
{{- range rest . }}
{{- $account := get $all . }}
- { name: {{ index $account 0 }}, value: {{ index $account 1 | quote }} }
- name: {{ index $account 2 }}
  valueFrom: { secretKeyRef: { name: {{ include "ledgermq.credentials" $root | quote }}, key: {{ index $account 3 }} } }
{{- if ne . "TOOLS" }}
- {{ include "ledgermq.alternate" (list $root (printf "%s_ALTERNATE" .) (index $account 3)) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The variable with a second valid secret, which exists only during a rotation: (list $ VARIABLE KEY) */}}
{{- define "ledgermq.alternate" -}}
{{ dict "name" (index . 1) "valueFrom" (dict "secretKeyRef" (dict "name" (include "ledgermq.credentials" (first .)) "key" (printf "%s-alternate" (index . 2)) "optional" true)) | toJson }}
{{- end }}

{{- /* The env and envFrom of a container that uses S3. */}}
{{- define "ledgermq.s3" -}}
env:
  - { name: AWS_REGION, value: {{ quote .region }} }
  {{- with .endpoint }}
  - { name: AWS_ENDPOINT_URL, value: {{ quote . }} }
  {{- end }}
{{- with .existingSecret }}
envFrom: [{ secretRef: { name: {{ quote . }} } }]
{{- end }}
{{- end }}

{{- /* The Secret with a part's start.sh and settings: (list $ NAME COMPONENT VALUES FILES) */}}
{{- define "ledgermq.settings" -}}
{{- $root := first . -}}
{{- $files := deepCopy (index . 4) -}}
{{- $keys := keys ((index . 3).secretConfig | default dict) | sortAlpha | join " " -}}
{{- $_ := set $files "variables.sh" (printf "%ssecret_keys='%s'\n" (get $files "variables.sh") $keys) -}}
apiVersion: v1
kind: Secret
{{ include "ledgermq.metadata" (list $root (index . 1) (index . 2) dict) }}
stringData: {{- set $files "start.sh" ($root.Files.Get "files/start.sh") | toYaml | nindent 2 }}
{{- end }}
