import type { JsonObject } from '../../../cluster/json.ts'
import type { PodSpec } from '../manifest/manifest.ts'

/** User and group of PostgreSQL in the image. */
const USER = 101
const GROUP = 103

/** With these two contexts a pod meets the level `restricted` of Kubernetes' Pod Security Standards. */
export function podSecurity(pod: Partial<Pick<PodSpec, 'runAsUser' | 'runAsGroup' | 'fsGroup'>>): JsonObject {
  return {
    runAsNonRoot: true,
    runAsUser: pod.runAsUser ?? USER,
    runAsGroup: pod.runAsGroup ?? GROUP,
    fsGroup: pod.fsGroup ?? GROUP,
    // Else the kubelet visits every file of the database at each start.
    fsGroupChangePolicy: 'OnRootMismatch',
    seccompProfile: { type: 'RuntimeDefault' },
  }
}

/** @param user the image writes another user than its own into /etc/passwd, which then has to be writable */
export function containerSecurity(user: number | null): JsonObject {
  return {
    allowPrivilegeEscalation: false,
    readOnlyRootFilesystem: (user ?? USER) === USER,
    capabilities: { drop: ['ALL'] },
  }
}

/** Where the image writes. /run holds passwords: it stays off the node's disk. */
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
