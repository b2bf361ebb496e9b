import { valueAt } from '../core/fields.ts'
import { poolerName } from '../core/names.ts'
import { poolerObjects, poolerReferences } from '../core/objects/pooler.ts'
import type { PoolerState } from '../core/status.ts'
import type { Look } from './look.ts'
import { applyObjects, deleteObjects } from './objects.ts'

export interface KeptPoolers {
  readonly poolers: readonly PoolerState[]
  readonly failures: readonly string[]
}

/** Makes the poolers that the manifest wants, and removes the others. */
export async function keepPoolers(scope: Omit<Look, 'clock' | 'log'>, passwordChanges: number): Promise<KeptPoolers> {
  const { api, manifest, settings, budget } = scope
  const { pooler } = manifest.spec
  const poolers: PoolerState[] = []
  const failures: string[] = []
  for (const role of ['primary', 'replica'] as const) {
    const references = poolerReferences(manifest, role)
    if (!pooler?.services[role]) {
      failures.push(...(await deleteObjects(scope, Object.values(references))))
      continue
    }
    const found = await api.get(references.deployment, budget)
    const before = found.kind === 'done' ? found.object : undefined
    failures.push(...(await applyObjects(scope, poolerObjects(manifest, settings, role, before, passwordChanges))))
    const ready = valueAt(before, 'status', 'readyReplicas')
    poolers.push({ name: poolerName(manifest.name, role), readyInstances: typeof ready === 'number' ? ready : 0 })
  }
  return { poolers, failures }
}
