{{- /* Labels have 63 characters at most. The longest is this name, "-namesrv" and the hash of a revision. */}}
{{- define "ledgermq.name" -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) (contains .Chart.Name .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 44 | trimSuffix "-" }}
{{- end }}

{{- /* Selectors cannot change, so these labels never do: (list $ COMPONENT). No component: the whole release. */}}
{{- define "ledgermq.selector" -}}
{{- $root := first . -}}
app.kubernetes.io/name: {{ $root.Chart.Name }}
app.kubernetes.io/instance: {{ $root.Release.Name | quote }}
{{- with index . 1 }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end }}

{{- /* (list $ NAME COMPONENT OWN), where OWN may have labels, annotations and a namespace. */}}
{{- define "ledgermq.metadata" -}}
{{- $root := first . -}}
{{- $own := index . 3 | default dict -}}
{{- $labels := include "ledgermq.selector" (list $root (index . 2)) | fromYaml -}}
{{- $version := $root.Values.image.tag | default $root.Chart.AppVersion | toString | trunc 63 | trimAll "-._" -}}
{{- $standard := dict "app.kubernetes.io/managed-by" $root.Release.Service "app.kubernetes.io/version" $version "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
metadata:
  name: {{ index . 1 }}
  namespace: {{ $own.namespace | default $root.Release.Namespace | quote }}
  labels: {{- merge $labels ($own.labels | default dict) $root.Values.commonLabels $standard | toYaml | nindent 4 }}
  {{- with merge dict ($own.annotations | default dict) $root.Values.commonAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{- /* The broker groups as a JSON array: the values of each, with its name, component and suffix. */}}
{{- define "ledgermq.groups" -}}
{{- $name := include "ledgermq.name" . -}}
{{- $groups := list (merge (dict "name" $name "component" "broker" "suffix" "") .Values.brokers) -}}
{{- range $key, $own := .Values.extraGroups -}}
{{- $suffix := printf "-%s" $key -}}
{{- $group := mergeOverwrite (omit (deepCopy $.Values.brokers) "drain") ($own | default dict) -}}
{{- $_ := set $group "ownConfig" (get ($own | default dict) "config") -}}
{{- $_ = set $group "config" $.Values.brokers.config -}}
{{- $groups = append $groups (mergeOverwrite $group (dict "name" (print $name $suffix) "component" (print "broker" $suffix) "suffix" $suffix)) -}}
{{- end -}}
{{- toJson $groups }}
{{- end }}

{{- /* The parts that are Deployments and switched on, as a JSON array. `web` is the port for ingress and route. */}}
{{- define "ledgermq.deployments" -}}
{{- $values := .Values -}}
{{- $isTls := and $values.tls.enabled $values.tls.enforce -}}
{{- $deployments := list -}}
{{- if gt (int $values.proxies.replicas) 0 -}}
{{- $grpc := dict "name" "grpc" "port" 8081 -}}
{{- if and ($values.proxies.route).enabled (not $isTls) }}{{ $_ := set $grpc "appProtocol" "kubernetes.io/h2c" }}{{ end -}}
{{- $deployments = append $deployments (dict "component" "proxy" "values" $values.proxies "web" $grpc "ports" (list (dict "name" "remoting" "port" 8080) $grpc)) -}}
{{- end -}}
{{- if $values.mqtt.enabled -}}
{{- $socket := dict "name" "websocket" "port" 8083 -}}
{{- if ($values.mqtt.route).enabled }}{{ $_ := set $socket "appProtocol" (ternary "kubernetes.io/wss" "kubernetes.io/ws" $isTls) }}{{ end -}}
{{- $deployments = append $deployments (dict "component" "mqtt" "values" $values.mqtt "web" $socket "ports" (list (dict "name" "mqtt" "port" 1883) (dict "name" "mqtts" "port" 8883) $socket)) -}}
{{- end -}}
{{- if $values.amqp.enabled -}}
{{- $deployments = append $deployments (dict "component" "amqp" "values" $values.amqp "ports" (list (dict "name" "amqp" "port" 5672))) -}}
{{- end -}}
{{- if $values.console.enabled -}}
{{- $http := dict "name" "http" "port" 8082 -}}
{{- $deployments = append $deployments (dict "component" "console" "values" $values.console "web" $http "ports" (list $http)) -}}
{{- end -}}
{{- toJson $deployments }}
{{- end }}

{{- /* rmq-proxy.json. Routes name the Service, because a pod's address is gone after a rollout. */}}
{{- define "ledgermq.proxyConf" -}}
{{- $service := printf "%s-proxy.%s.svc" (include "ledgermq.name" .) .Release.Namespace -}}
{{- $cluster := ternary (dict "rocketMQClusterName" .Values.clusterName) dict .Values.auth.enabled -}}
{{- merge dict .Values.proxies.config $cluster (dict "proxyMode" "cluster" "remotingAccessAddr" $service) | toJson }}
{{- end }}

{{- /* Each name server by itself, because brokers register with all of them. */}}
{{- define "ledgermq.nameServers" -}}
{{- $name := include "ledgermq.name" . -}}
{{- $own := list -}}
{{- range $i := until (int .Values.nameServers.replicas) -}}
{{- $own = append $own (printf "%s-namesrv-%d.%s-namesrv-pods:9876" $name $i $name) -}}
{{- end -}}
{{- .Values.nameServers.external | default $own | join ";" }}
{{- end }}

{{- /* Name of the Secret with the passwords; empty if nothing needs one. */}}
{{- define "ledgermq.credentials" -}}
{{- $console := .Values.console -}}
{{- if or .Values.auth.enabled (and $console.enabled $console.login (not $console.existingSecret)) -}}
{{- .Values.auth.existingSecret | default (printf "%s-credentials" (include "ledgermq.name" .)) }}
{{- end -}}
{{- end }}

{{- /* Name of the Secret with the certificate for clients that a hook generates; empty if it generates none. */}}
{{- define "ledgermq.generatedTlsSecret" -}}
{{- $tls := .Values.tls -}}
{{- if and $tls.enabled .Values.hooks.enabled (not (or $tls.existingSecret $tls.certManager.issuerRef)) -}}
{{- include "ledgermq.name" . }}-server-certificate
{{- end -}}
{{- end }}

{{- /* Name of the Secret with the certificate for clients; empty without one. */}}
{{- define "ledgermq.tlsSecret" -}}
{{- if and .Values.tls.enabled (or .Values.tls.existingSecret .Values.tls.certManager.issuerRef) -}}
{{- .Values.tls.existingSecret | default (printf "%s-tls" (include "ledgermq.name" .)) }}
{{- else -}}
{{- include "ledgermq.generatedTlsSecret" . }}
{{- end -}}
{{- end }}

{{- /* The names of the Services, routes and externalAccess.domain, as a JSON array. */}}
{{- define "ledgermq.hosts" -}}
{{- $name := include "ledgermq.name" . -}}
{{- $access := .Values.externalAccess -}}
{{- $services := list (printf "%s-namesrv" $name) -}}
{{- $hosts := list -}}
{{- range include "ledgermq.groups" . | fromJsonArray }}{{ $services = append $services .name }}{{ end -}}
{{- range include "ledgermq.deployments" . | fromJsonArray -}}
{{- if ne .component "console" -}}
{{- $services = append $services (printf "%s-%s" $name .component) -}}
{{- range list .values.ingress .values.route }}{{ if and . .enabled .host }}{{ $hosts = append $hosts .host }}{{ end }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if and $access.enabled $access.domain }}{{ $hosts = append $hosts (printf "*.%s" $access.domain) }}{{ end -}}
{{- $names := list -}}
{{- range $services -}}
{{- $host := printf "%s.%s.svc" . $.Release.Namespace -}}
{{- $names = concat $names (list $host (printf "%s.%s" $host $.Values.clusterDomain)) -}}
{{- end -}}
{{- concat $names $hosts | toJson }}
{{- end }}

{{- /* Name of the Secret with the members' certificate that a hook generates; empty if it generates none. */}}
{{- define "ledgermq.generatedMemberSecret" -}}
{{- $tls := .Values.memberTls -}}
{{- if and $tls.generate (not (or $tls.existingSecret $tls.certManager)) -}}
{{- include "ledgermq.name" . }}-member-certificate
{{- end -}}
{{- end }}

{{- /* Name of the Secret with the members' certificate; empty without one. */}}
{{- define "ledgermq.memberSecret" -}}
{{- if or .Values.memberTls.existingSecret .Values.memberTls.certManager -}}
{{- .Values.memberTls.existingSecret | default (printf "%s-members-tls" (include "ledgermq.name" .)) }}
{{- else -}}
{{- include "ledgermq.generatedMemberSecret" . }}
{{- end -}}
{{- end }}

{{- /* Not empty if a part's Service can be reached from outside the cluster. The argument is its values. */}}
{{- define "ledgermq.isExposed" -}}
{{- if ne ((.service).type | default .serviceType | default "ClusterIP") "ClusterIP" }}true{{ end -}}
{{- end }}

{{- define "ledgermq.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (include "ledgermq.name" .) }}
{{- end }}

{{- /* A claim without apiVersion and kind: (list NAME STORAGE) */}}
{{- define "ledgermq.claim" -}}
{{- $storage := index . 1 -}}
metadata:
  name: {{ first . }}
  {{- with $storage.labels }}
  labels: {{ toJson . }}
  {{- end }}
  {{- with $storage.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $storage.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources: { requests: { storage: {{ quote $storage.size }} } }
{{- end }}

{{- /* (dict "root" "name" "component" "values" "ports"), and optionally "selector" and "notReady". */}}
{{- define "ledgermq.service" -}}
{{- $own := .values | default dict -}}
apiVersion: v1
kind: Service
{{ include "ledgermq.metadata" (list .root .name .component $own) }}
spec:
  type: {{ $own.type | default "ClusterIP" }}
  {{- with omit $own "type" "labels" "annotations" "nodePorts" }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- if .notReady }}
  publishNotReadyAddresses: true
  {{- end }}
  selector:
    {{- include "ledgermq.selector" (list .root (ternary "" .component (hasKey . "selector"))) | nindent 4 }}
    {{- with .selector }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  ports:
    {{- range $port := .ports }}
    {{- $nodePort := get ($own.nodePorts | default dict) $port.name }}
    - {{ toJson (ternary (merge (dict "nodePort" $nodePort) $port) $port (not (empty $nodePort))) }}
    {{- end }}
{{- end }}

{{- /* A load balancer of externalAccess: as ledgermq.service, with "host" instead of "values". */}}
{{- define "ledgermq.externalService" -}}
{{- $access := .root.Values.externalAccess -}}
{{- $values := merge (dict "type" "LoadBalancer") (deepCopy $access.service) -}}
{{- with $access.domain -}}
{{- $values = merge $values (dict "annotations" (dict "external-dns.alpha.kubernetes.io/hostname" (printf "%s.%s" $.host .))) -}}
{{- end -}}
{{- include "ledgermq.service" (set (set . "values" $values) "name" (printf "%s-ext" .host)) }}
{{- end }}

{{- /* (list $ NAME COMPONENT VALUES) */}}
{{- define "ledgermq.budget" -}}
{{- $root := first . -}}
{{- $budget := (index . 3).podDisruptionBudget | default dict -}}
{{- if dig "enabled" true $budget -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "ledgermq.metadata" (list $root (index . 1) (index . 2) dict) }}
spec:
  {{- if not (or (hasKey $budget "minAvailable") (hasKey $budget "maxUnavailable")) }}
  maxUnavailable: 1
  {{- end }}
  {{- with omit $budget "enabled" }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  selector:
    matchLabels: {{- include "ledgermq.selector" (list $root (index . 2)) | nindent 6 }}
{{- end }}
{{- end }}
