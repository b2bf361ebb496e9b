import type { JsonObject } from '../../../cluster/json.ts'
import type { Settings } from '../settings.ts'

/** The account of the pods in one namespace and what it may do there: keep the lock and say what the own pod is. */
export function access(namespace: string, settings: Settings): readonly JsonObject[] {
  const name = settings.pod_service_account_name
  const metadata = { name, namespace }
  const kept = settings.kubernetes_use_configmaps ? 'configmaps' : 'endpoints'
  return [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata },
    {
      apiVersion: 'rbac.authorization.k8s.io/v1',
      kind: 'Role',
      metadata,
      rules: [
        { apiGroups: [''], resources: [kept], verbs: ['create', 'get', 'list', 'patch', 'update', 'watch'] },
        { apiGroups: [''], resources: ['pods'], verbs: ['get', 'list', 'patch', 'update', 'watch'] },
      ],
    },
    {
      apiVersion: 'rbac.authorization.k8s.io/v1',
      kind: 'RoleBinding',
      metadata,
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name },
      subjects: [{ kind: 'ServiceAccount', name, namespace }],
    },
  ]
}
