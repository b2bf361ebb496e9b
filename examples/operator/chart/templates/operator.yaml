{{- $name := .Release.Name }}
{{- $image := required "image is not set: build it as docs/image.md says, and add --set image=NAME" .Values.image }}
{{- $settings := merge (deepCopy .Values.settings) (dict "docker_image" $image) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
data:
  {{- range $key, $value := $settings }}
  {{- $isStructured := or (kindIs "map" $value) (kindIs "slice" $value) }}
  {{ $key }}: {{ ternary (toJson $value) (toString $value) $isStructured | quote }}
  {{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
spec:
  replicas: {{ .Values.replicas }}
  strategy: {type: Recreate}
  selector:
    matchLabels: {name: {{ $name }}}
  template:
    metadata:
      labels: {name: {{ $name }}}
      # The operator reads its settings when it starts.
      annotations: {checksum/settings: {{ toJson $settings | sha256sum | quote }}}
    spec:
      serviceAccountName: {{ $name }}
      securityContext: {{ toJson .Values.podSecurityContext }}
      {{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
      {{- if $value }}
      {{ $key }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      containers:
        - name: operator
          image: {{ $image | quote }}
          command: [matriarch, operator]
          env:
            - {name: CONFIG_MAP_NAME, value: {{ $name }}}
            - {name: WATCHED_NAMESPACE, value: {{ join "," .Values.watchedNamespaces | default "*" | quote }}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            {{- with .Values.controllerId }}
            - {name: CONTROLLER_ID, value: {{ quote . }}}
            {{- end }}
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
