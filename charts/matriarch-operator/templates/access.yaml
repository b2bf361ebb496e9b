{{- $name := .Release.Name }}
{{- $rules := .Files.Get "files/rules.yaml" | fromYaml }}
{{- $subjects := list (dict "kind" "ServiceAccount" "name" $name "namespace" .Release.Namespace) | toJson }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "matriarch.labels" $ }}
{{- /* helm upgrade --reuse-values has no watchNodes. */}}
{{- if or (not .Values.watchedNamespaces) (ne (toString .Values.watchNodes) "false") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  {{- include "matriarch.labels" $ }}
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
  {{- include "matriarch.labels" $ }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects: {{ $subjects }}
{{- /* Kubernetes adds these rights to its roles view, edit and admin, so that a team can apply its Database. */}}
{{- $read := list "get" "list" "watch" }}
{{- range $role, $verbs := dict "view" $read "edit" (concat $read (list "create" "update" "patch" "delete" "deletecollection")) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ $role }}-databases
  labels: {{ merge (dict (print "rbac.authorization.k8s.io/aggregate-to-" $role) "true") ($.Values.commonLabels | default dict) | toJson }}
rules:
  - {apiGroups: [operator.matriarch], resources: [databases], verbs: {{ toJson $verbs }}}
{{- end }}
{{- end }}

{{- /* Kubernetes lets an installer grant only the rights that it has itself. */}}
{{- $namespaced := list (dict "apiGroups" (list "") "resources" (list "namespaces") "verbs" (list "get")) }}
{{- range $rules.ClusterRole }}
  {{- if not (has "nodes" .resources) }}
    {{- $namespaced = append $namespaced . }}
  {{- end }}
{{- end }}
{{- $roles := list (dict "name" (print $name "-lease") "namespace" .Release.Namespace "rules" $rules.Role) }}
{{- range .Values.watchedNamespaces }}
  {{- $roles = append $roles (dict "name" $name "namespace" . "rules" $namespaced) }}
{{- end }}
{{- if .Values.watchedNamespaces }}
  {{- $read := dict "apiGroups" (list "") "resources" (list "configmaps") "resourceNames" (list $name) "verbs" (list "get") }}
  {{- $reads := list $read }}
  {{- $token := toString (.Values.settings.oauth_token_secret_name | default "postgresql-operator") }}
  {{- if and .Values.settings.teams_api_url (not (contains "/" $token)) }}
    {{- $reads = append $reads (dict "apiGroups" (list "") "resources" (list "secrets") "resourceNames" (list $token) "verbs" (list "get")) }}
  {{- end }}
  {{- $roles = append $roles (dict "name" (print $name "-settings") "namespace" .Release.Namespace "rules" $reads) }}
{{- end }}
{{- range $roles }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .name }}
  namespace: {{ .namespace | quote }}
  {{- include "matriarch.labels" $ }}
rules: {{- toYaml .rules | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .name }}
  namespace: {{ .namespace | quote }}
  {{- include "matriarch.labels" $ }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .name }}}
subjects: {{ $subjects }}
{{- end }}
