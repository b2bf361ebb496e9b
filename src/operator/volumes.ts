import { textAt } from './core/fields.ts'
import { amountOf } from './core/manifest/quantity.ts'
import { claimOf } from './core/names.ts'
import type { Pod } from './core/steps/rollout.ts'
import type { Look } from './parts/look.ts'

export interface Volumes {
  /** What the largest claim asks for; `null`: there is none. */
  readonly size: string | null
  readonly failure: string | null
}

/** Volumes grow while PostgreSQL runs; they never shrink. */
export async function growVolumes(
  { api, manifest, settings, budget }: Pick<Look, 'api' | 'manifest' | 'settings' | 'budget'>,
  pods: readonly Pod[],
): Promise<Volumes> {
  const { namespace, name, spec } = manifest
  const storage = spec.volume.size
  const grow = async ({ ordinal }: Pod): Promise<Volumes> => {
    const claim = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', namespace, name: claimOf(name, ordinal) }
    const found = await api.get(claim, budget)
    if (found.kind !== 'done') return { size: null, failure: null }
    const size = textAt(found.object, 'spec', 'resources', 'requests', 'storage')
    const [has, wants] = [amountOf(size), amountOf(storage)]
    if (wants === has || settings.storage_resize_mode === 'off') return { size, failure: null }
    const about = `spec.volume.size is ${storage}, but volume ${claim.name} has ${size}`
    if (wants < has) return { size, failure: `${about} and cannot shrink` }
    const outcome = await api.merge(claim, { spec: { resources: { requests: { storage } } } }, budget)
    return 'reason' in outcome ? { size, failure: `${about}: ${outcome.reason}` } : { size: storage, failure: null }
  }
  const all = await Promise.all(pods.map(grow))
  const [largest = null] = all.flatMap(({ size }) => size ?? []).sort((a, b) => amountOf(b) - amountOf(a))
  return { size: largest, failure: all.find(({ failure }) => failure !== null)?.failure ?? null }
}
