import { type AnyObject, objectOf, pluralOf } from '../kubernetes.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { accountOf, dcsKind, labelsOf } from '../names.ts'
import type { Settings } from '../settings.ts'
import { cloudIdentity } from './cloud-identity.ts'

/**
 * Builds the pods' service account with a Role that may change only this cluster's objects. Kubernetes cannot limit `list`, `watch` and
 * `create` to names.
 * @param pods how many pods there are or will be
 */
export function access(manifest: Manifest, settings: Settings, pods: number): readonly AnyObject[] {
  const { namespace, name } = manifest
  const account = { name: accountOf(name, settings), namespace }
  const isShared = account.name === settings.pod_service_account_name
  const labels = labelsOf(manifest, settings)
  const metadata = { name: `${name}-agents`, namespace, labels }
  const store = pluralOf(dcsKind(settings))
  const rule = (resource: string, verbs: readonly string[], resourceNames?: readonly string[]) => ({
    apiGroups: [''],
    resources: [resource],
    verbs,
    ...(resourceNames ? { resourceNames } : {}),
  })
  const identity = cloudIdentity(settings).account
  const changeable = changeableNames(name, settings, pods)
  return [
    objectOf('ServiceAccount', {
      metadata: {
        ...account,
        labels: { ...identity.labels, ...(isShared ? {} : labels) },
        annotations: identity.annotations,
      },
      ...identity.rest,
    }),
    objectOf('Role', {
      metadata,
      rules: [
        rule(store, ['create', 'get', 'list', 'watch']),
        rule(store, ['patch'], changeable.dcsObjects),
        rule('pods', ['get', 'list', 'watch']),
        rule('pods', ['patch'], changeable.pods),
      ],
    }),
    objectOf('RoleBinding', {
      metadata,
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: metadata.name },
      subjects: [{ kind: 'ServiceAccount', ...account }],
    }),
  ]
}

/** Names the objects that the agents may change: those that hold their DCS keys, and their pods. */
export function changeableNames(
  name: string,
  settings: Settings,
  pods: number,
): Readonly<Record<'dcsObjects' | 'pods', readonly string[]>> {
  const leader = settings.kubernetes_use_configmaps ? `${name}-leader` : name
  return {
    dcsObjects: [leader, `${name}-config`, `${name}-failover`, `${name}-sync`],
    // A rule with an empty list of names would apply to all pods.
    pods: Array.from({ length: Math.max(1, pods) }, (_, ordinal) => `${name}-${ordinal}`),
  }
}
