import type { Budget } from '../ports/clock.ts'
import type { KubernetesApi } from './api.ts'
import { textAt } from './core/fields.ts'
import type { Manifest } from './core/manifest/manifest.ts'
import { claimOf } from './core/names.ts'
import type { Pod } from './core/steps/rollout.ts'

const UNITS: Readonly<Record<string, number>> = {
  K: 1e3,
  M: 1e6,
  G: 1e9,
  T: 1e12,
  P: 1e15,
  E: 1e18,
  Ki: 2 ** 10,
  Mi: 2 ** 20,
  Gi: 2 ** 30,
  Ti: 2 ** 40,
  Pi: 2 ** 50,
  Ei: 2 ** 60,
}

/** Bytes of a quantity such as `10Gi`. */
export function bytesOf(quantity: string): number {
  const [, number = '', unit = ''] = /^([\d.e]+)([A-Za-z]*)$/.exec(quantity) ?? []
  return Number(number) * (UNITS[unit] ?? 1)
}

/** Volumes grow while PostgreSQL runs; they never shrink. @returns what went wrong */
export async function growVolumes(
  api: KubernetesApi,
  manifest: Manifest,
  pods: readonly Pod[],
  budget: Budget,
): Promise<string | null> {
  const { namespace, name, spec } = manifest
  const storage = spec.volume.size
  for (const { ordinal } of pods) {
    const claim = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', namespace, name: claimOf(name, ordinal) }
    const found = await api.get(claim, budget)
    if (found.kind !== 'done') continue
    const current = textAt(found.object, 'spec', 'resources', 'requests', 'storage')
    const [has, wants] = [bytesOf(current), bytesOf(storage)]
    if (wants < has) return `volume ${claim.name} has ${current} and cannot shrink to ${storage}`
    if (wants === has) continue
    const outcome = await api.merge(claim, { spec: { resources: { requests: { storage } } } }, budget)
    if (outcome.kind === 'refused' || outcome.kind === 'unknown') return `volume ${claim.name}: ${outcome.reason}`
  }
  return null
}
