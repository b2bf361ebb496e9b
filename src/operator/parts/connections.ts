/*
 * A pooler pod runs PgBouncer and a router, which asks the members' REST API for the primary. A change of TLS or of the routers' password must reach
 * the poolers and the members in the right order, or clients can no longer reach the primary. This file decides the settings of both, and delays the
 * members' rolling update while a pooler could not work with the updated members.
 */
import { ensureRestCertificate } from '../certificates/certificates.ts'
import { type AppliedPasswords, lacksNextRouter } from '../core/databases/applied-passwords.ts'
import type { PodTemplate } from '../core/kinds/parts.ts'
import { type Pod, referenceTo } from '../core/kubernetes.ts'
import type { Manifest } from '../core/manifest/manifest.ts'
import { restSecret } from '../core/names.ts'
import { changesCertificate, hasRestTls, poolerVerifies, withTlsDefaults } from '../core/objects/connections.ts'
import { done, failed, type Outcome } from '../core/outcome.ts'
import { waitForPoolerPodEnd } from '../core/steps/pooler-rollout.ts'
import type { Wait } from '../core/steps/rollout.ts'
import { poolerPods } from './pooler-lookup.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

export interface Connections {
  /** The manifest, with `secureConnections` and `verifiesServers` decided where the user has left them unset. */
  readonly manifest: Manifest
  /** The poolers get their own version of the manifest, because they may move to TLS later. */
  readonly ofPoolers: Manifest
  /** The members have TLS on their REST API, or some of them do during a rolling update. */
  readonly hasRestTls: boolean
  /** Why the rolling update of healthy members has to wait for a pooler; `null` if it need not. */
  readonly hold: Wait | null
}

/** Decides how the cluster's connections are secured, and provides the REST certificate. `before` is the current template, or a pod. */
export async function reconcileConnections(
  scope: ReconcileScope,
  facts: {
    readonly before: PodTemplate | undefined
    readonly pods: readonly Pod[]
    /** The cluster has data already, and so is not new. */
    readonly hasData: boolean
    /** The system passwords that the members have now. `nextRouters` lists the router passwords that a rotation is about to introduce. */
    readonly applied: AppliedPasswords | null
  },
): Promise<Outcome<Connections>> {
  const { before, pods, hasData, applied } = facts
  const reference = referenceTo('Secret', scope.manifest, restSecret(scope.manifest.name))
  // If the cluster has data but neither a template nor a pod, only the certificate's Secret shows whether it has used TLS for the REST API.
  const restCertificate = !before && hasData ? await scope.api.get(reference, scope.budget) : null
  if (restCertificate && 'reason' in restCertificate) return failed(restCertificate.failure)
  const hadRestTls = restCertificate && restCertificate.kind === 'done'
  const manifest = withTlsDefaults(scope.manifest, scope.settings, { before, pods, hadRestTls })
  const usesRestTls = manifest.spec.pod.secureConnections === true || pods.some(hasRestTls)
  const certificateError = usesRestTls ? await ensureRestCertificate(scope) : null
  const isRotating = applied !== null && applied.nextRouters.length > 0
  let hold: Wait | null = null
  // The members are about to get another certificate, so they wait for any pooler that still verifies the old one.
  if (changesCertificate(manifest, pods))
    hold = await waitForUnfitPooler(scope, poolerVerifies, 'would refuse the new certificate')
  if (isRotating)
    hold ??= await waitForUnfitPooler(scope, (pod) => lacksNextRouter(pod, applied), 'lacks the new router-password')
  // During a change of the router password, poolers keep plain HTTP until all members have TLS. Otherwise there would be a deadlock: a pooler that
  // expects TLS gets ready only when the leader has TLS, and the leader's update waits for that pooler.
  const ofPoolers = isRotating && !pods.every(hasRestTls) ? withPlainRest(manifest) : manifest
  return certificateError !== null
    ? failed(certificateError)
    : done({ manifest, ofPoolers, hasRestTls: usesRestTls, hold })
}

function withPlainRest({ spec, ...rest }: Manifest): Manifest {
  return { ...rest, spec: { ...spec, pod: { ...spec.pod, secureConnections: false } } }
}

/**
 * Looks for a pooler pod that could not serve its clients once the leader has the new template, and returns a wait for that pod's end. A terminating
 * pod counts too, because it may still have clients.
 */
async function waitForUnfitPooler(
  scope: ReconcileScope,
  isUnfit: (pod: Pod) => boolean,
  why: string,
): Promise<Wait | null> {
  for (const role of ['primary', 'replica'] as const) {
    const pods = await poolerPods(scope, role)
    if (typeof pods === 'string') return { kind: 'wait', reason: pods }
    const pod = pods.find((one) => isUnfit(one) && !/Failed|Succeeded/.test(one.status?.phase ?? ''))
    if (pod) return waitForPoolerPodEnd(pod, why, scope.clock.wallMs())
  }
  return null
}
