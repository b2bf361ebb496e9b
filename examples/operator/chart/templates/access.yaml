{{- $name := .Release.Name }}
{{- $rules := .Files.Get "files/rules.yaml" | fromYaml }}
{{- $subjects := list (dict "kind" "ServiceAccount" "name" $name "namespace" .Release.Namespace) | toJson }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
rules:
{{- if .Values.watchedNamespaces }}
  - {apiGroups: [''], resources: [nodes], verbs: [get, list, watch]}
{{- else }}
  {{- toYaml $rules.ClusterRole | nindent 2 }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects: {{ $subjects }}

{{- $roles := list (dict "name" (print $name "-lease") "namespace" .Release.Namespace "rules" $rules.Role) }}
{{- range .Values.watchedNamespaces }}
  {{- $roles = append $roles (dict "name" $name "namespace" . "rules" $rules.ClusterRole) }}
{{- end }}
{{- if .Values.watchedNamespaces }}
  {{- $read := dict "apiGroups" (list "") "resources" (list "configmaps") "resourceNames" (list $name) "verbs" (list "get") }}
  {{- $roles = append $roles (dict "name" (print $name "-settings") "namespace" .Release.Namespace "rules" (list $read)) }}
{{- end }}
{{- range $roles }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .name }}
  namespace: {{ .namespace | quote }}
rules: {{- toYaml .rules | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .name }}
  namespace: {{ .namespace | quote }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .name }}}
subjects: {{ $subjects }}
{{- end }}
