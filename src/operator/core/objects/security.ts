import type { Container, PodSpec } from '../kinds/parts.ts'
import type { ClusterSpec } from '../manifest/manifest.ts'

/** PostgreSQL runs with these IDs in the image. */
const USER = 101
const GROUP = 103

/** With this context and `containerSecurity`, a pod meets the level `restricted` of Kubernetes' Pod Security Standards. */
export function podSecurity(
  pod: Partial<Pick<ClusterSpec['pod'], 'runAsUser' | 'runAsGroup' | 'fsGroup' | 'platformAssignsUser'>>,
): NonNullable<PodSpec['securityContext']> {
  // OpenShift's `restricted-v2` refuses a pod that names IDs outside the range of its namespace. It assigns a user ID with group 0, under which the
  // image runs too.
  const [user, group] = pod.platformAssignsUser ? [null, null] : [USER, GROUP]
  const ids = { runAsUser: pod.runAsUser ?? user, runAsGroup: pod.runAsGroup ?? group, fsGroup: pod.fsGroup ?? group }
  return {
    runAsNonRoot: true,
    ...Object.fromEntries(Object.entries(ids).filter(([, id]) => id !== null)),
    // Otherwise the kubelet would change the owner of every database file at each start.
    fsGroupChangePolicy: 'OnRootMismatch',
    seccompProfile: { type: 'RuntimeDefault' },
  }
}

/**
 * Builds a container's security context. The root file system is read-only, except with another user ID than the default, because earlier images add
 * such a user to /etc/passwd.
 */
export function containerSecurity(
  user: number | null,
  capabilities: readonly string[] = [],
): NonNullable<Container['securityContext']> {
  return {
    allowPrivilegeEscalation: false,
    readOnlyRootFilesystem: (user ?? USER) === USER,
    capabilities: { drop: ['ALL'], ...(capabilities.length > 0 ? { add: capabilities } : {}) },
  }
}

/**
 * Gives a sidecar or init container a `restricted` security context unless it has its own. One that asks for root is exempted from the pod's
 * `runAsNonRoot`, or the kubelet would not start it.
 * @param isLeftBare the container already runs without a security context, and adding one would replace the pods
 */
export function withSecurity(container: Container, isLeftBare: boolean): Container {
  if (container.securityContext?.runAsUser === 0)
    return { ...container, securityContext: { runAsNonRoot: false, ...container.securityContext } }
  if (isLeftBare) return container
  return { securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } }, ...container }
}

/** The image writes to these directories. /run holds passwords, so it stays off the node's disk. */
export const SCRATCH = {
  mounts: [
    { name: 'scratch-run', mountPath: '/run' },
    { name: 'scratch-tmp', mountPath: '/tmp' },
  ],
  volumes: [
    { name: 'scratch-run', emptyDir: { medium: 'Memory' } },
    { name: 'scratch-tmp', emptyDir: {} },
  ],
} as const
