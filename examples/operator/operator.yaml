# The operator for all namespaces of a Kubernetes cluster:
#   matriarch operator definition | kubectl apply -f -
#   kubectl apply -f operator.yaml
# Put in: the image.
apiVersion: v1
kind: Namespace
metadata:
  name: postgres-operator
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: postgres-operator
  namespace: postgres-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: postgres-operator
rules:
  - apiGroups: [acid.zalan.do]
    resources: [postgresqls, postgresqls/status]
    verbs: [get, list, watch, patch]
  - apiGroups: [acid.zalan.do]
    resources: [operatorconfigurations]
    verbs: [get]
  - apiGroups: [acid.zalan.do]
    resources: [postgresteams]
    verbs: [list, watch]
  - apiGroups: [operator.matriarch]
    resources: [backups]
    verbs: [get, list, watch, create, delete]
  - apiGroups: [operator.matriarch]
    resources: [scheduledbackups]
    verbs: [list, watch]
  - apiGroups: [operator.matriarch]
    resources: [databases]
    verbs: [get, list, watch]
  - apiGroups: [operator.matriarch]
    resources: [backups/status, scheduledbackups/status, databases/status]
    verbs: [patch]
  # What a cluster consists of.
  - apiGroups: ['']
    resources: [services, secrets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: ['']
    resources: [serviceaccounts]
    verbs: [get, list, create, patch, delete]
  - apiGroups: ['']
    resources: [persistentvolumeclaims]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [apps]
    resources: [statefulsets, deployments]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [batch]
    resources: [cronjobs]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, create, patch, delete]
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors]
    verbs: [get, create, patch, delete]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, rolebindings]
    verbs: [get, list, create, patch, delete]
  - apiGroups: ['']
    resources: [events]
    verbs: [create]
  # Pods are looked at, replaced, and created in a dry run.
  # The rest is what the agents may do: the operator can only give rights that it has.
  - apiGroups: ['']
    resources: [pods]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: ['']
    resources: [configmaps, endpoints]
    verbs: [get, list, watch, create, patch, delete]
  # Whether a node is being drained.
  - apiGroups: ['']
    resources: [nodes]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: postgres-operator
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: postgres-operator}
subjects: [{kind: ServiceAccount, name: postgres-operator, namespace: postgres-operator}]
---
# Kubernetes adds these rights to its roles view, edit and admin, so that a team can apply its Database.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: postgres-operator-view-databases
  labels: {rbac.authorization.k8s.io/aggregate-to-view: 'true'}
rules:
  - apiGroups: [operator.matriarch]
    resources: [databases]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: postgres-operator-edit-databases
  labels: {rbac.authorization.k8s.io/aggregate-to-edit: 'true'}
rules:
  - apiGroups: [operator.matriarch]
    resources: [databases]
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
---
# Of several pods of the operator, the one with the Lease works.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: postgres-operator-lease
  namespace: postgres-operator
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: postgres-operator-lease
  namespace: postgres-operator
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: postgres-operator-lease}
subjects: [{kind: ServiceAccount, name: postgres-operator, namespace: postgres-operator}]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: postgres-operator
  namespace: postgres-operator
data:
  # PostgreSQL with its agent: docs/image.md says how to build it.
  docker_image: registry.example/matriarch:latest
  # An account for each cluster: its pods cannot change another cluster in the same namespace.
  pod_service_account_name: '{cluster}-postgres-pod'
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: postgres-operator
  namespace: postgres-operator
spec:
  # One is enough: clusters go on and fail over without it.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {name: postgres-operator}
  template:
    metadata:
      labels: {name: postgres-operator}
    spec:
      serviceAccountName: postgres-operator
      securityContext: {runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
      # The operator leaves a lost node after 30 s, not five minutes: no status changes meanwhile.
      tolerations:
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      containers:
        - name: operator
          image: registry.example/matriarch:latest
          command: [matriarch, operator]
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 3, timeoutSeconds: 5, failureThreshold: 10}
          livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 12}
          env:
            - {name: OPERATOR_LISTEN, value: ':8080'}
            - {name: CONFIG_MAP_NAME, value: postgres-operator}
            # All namespaces; without it the operator's own one.
            - {name: WATCHED_NAMESPACE, value: '*'}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          resources:
            requests: {cpu: 50m, memory: 100Mi}
            limits: {memory: 300Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
