{{- $name := include "ledgermq.name" . }}
{{- $account := include "ledgermq.serviceAccount" . }}
{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
{{ include "ledgermq.metadata" (list . $account "" .Values.serviceAccount) }}
{{- end }}
{{- if .Values.rbac.create }}
{{- $sets := list }}
{{- $pods := list }}
{{- $balancers := list }}
{{- range $group := include "ledgermq.groups" . | fromJsonArray }}
{{- $sets = append $sets $group.name }}
{{- $balancers = append $balancers (printf "%s-ext" $group.name) }}
{{- range until 16 }}{{ $balancers = append $balancers (printf "%s-%d-ext" $group.name .) }}{{ end }}
{{- /* A group has at most 16 members. */}}
{{- range until 16 }}{{ $pods = append $pods (printf "%s-%d" $group.name .) }}{{ end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "ledgermq.metadata" (list . $name "" dict) }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: {{ toJson $sets }}
    verbs: [get]
  - apiGroups: ['']
    resources: [pods]
    verbs: [list]
  - apiGroups: ['']
    resources: [pods]
    resourceNames: {{ toJson $pods }}
    verbs: [patch]
  {{- if and .Values.externalAccess.enabled (not .Values.externalAccess.domain) }}
  - apiGroups: ['']
    resources: [services]
    resourceNames: {{ toJson $balancers }}
    verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "ledgermq.metadata" (list . $name "" dict) }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $account }}, namespace: {{ quote .Release.Namespace }} }
{{- end }}
