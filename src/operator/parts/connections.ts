import type { JsonObject } from '../../cluster/json.ts'
import { troubleOf } from '../api.ts'
import { keepRestCertificate } from '../certificates/certificates.ts'
import { textAt } from '../core/fields.ts'
import type { Manifest } from '../core/manifest/manifest.ts'
import { poolerName, restSecret } from '../core/names.ts'
import { changesCertificate, hasRestTls, poolerVerifies, withConnections } from '../core/objects/connections.ts'
import { secretReference } from '../secrets.ts'
import type { Look } from './look.ts'

export interface Connections {
  /** With `secureConnections` and `verifiesServers` decided. */
  readonly manifest: Manifest
  /** Of the members, or of some of them in a rolling update. */
  readonly hasRestTls: boolean
  /** Why no healthy member may get the new template yet. */
  readonly hold: string | null
}

/**
 * Decides how the cluster's connections are secured, and provides the REST certificate.
 * @param before the template in force, or a pod
 * @returns what went wrong, as text
 */
export async function keepConnections(
  look: Look,
  facts: { readonly before: JsonObject | undefined; readonly pods: readonly JsonObject[]; readonly hasData: boolean },
): Promise<Connections | string> {
  const { before, pods, hasData } = facts
  const reference = secretReference(look.manifest, restSecret(look.manifest.name))
  const earlier = !before && hasData ? await look.api.get(reference, look.budget) : null
  if (earlier && 'reason' in earlier) return troubleOf(reference, earlier)
  const hadRestTls = earlier && earlier.kind === 'done'
  const manifest = withConnections(look.manifest, look.settings, { before, pods, hadRestTls })
  const isInUse = manifest.spec.pod.secureConnections === true || pods.some(hasRestTls)
  const trouble = isInUse ? await keepRestCertificate(look) : null
  const hold = changesCertificate(manifest, pods) ? await verifyingPooler(look) : null
  return trouble ?? { manifest, hasRestTls: isInUse, hold }
}

/** Such a pod, even a draining one, could not serve its clients once the leader has the new certificate. */
async function verifyingPooler({ api, manifest, budget }: Look): Promise<string | null> {
  for (const role of ['primary', 'replica'] as const) {
    const selector = { 'connection-pooler': poolerName(manifest.name, role) }
    const pods = await api.list({ apiVersion: 'v1', kind: 'Pod' }, manifest.namespace, selector, budget)
    if (typeof pods === 'string') return `the poolers cannot be listed: ${pods}`
    const pod = pods.items.find(
      (one) => poolerVerifies(one) && !/Failed|Succeeded/.test(textAt(one, 'status', 'phase')),
    )
    if (pod) return `pod ${textAt(pod, 'metadata', 'name')} would refuse the new certificate, and has to end first`
  }
  return null
}
