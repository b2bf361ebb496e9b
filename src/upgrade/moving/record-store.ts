// Reads and writes the record of a logical upgrade: its state, which is kept in the section `upgrade` of the old cluster's dynamic configuration.

import type { ClusterView, DynamicConfig } from '../../cluster/keys/view.ts'
import type { Budget } from '../../ports/clock.ts'
import type { Dcs, StoreOutcome } from '../../ports/dcs.ts'
import { parseUpgradeRecord, printUpgradeRecord, type UpgradeRecord } from '../core/record.ts'

/** The keys of one cluster in the DCS. They are read anew each time. */
export type Tree = Pick<Dcs, 'load' | 'writeConfig'>

export interface StoredRecord {
  readonly record: UpgradeRecord
  readonly config: DynamicConfig
  readonly view: ClusterView
}

/** @returns `value: null` if the cluster is not being upgraded */
export async function readRecord(tree: Tree, budget: Budget): Promise<StoreOutcome<StoredRecord | null>> {
  const loaded = await tree.load(budget)
  if (loaded.kind !== 'done') return loaded
  const view = loaded.value
  const record = parseUpgradeRecord(view.config?.document['upgrade'])
  return { kind: 'done', value: record && view.config ? { record, config: view.config, view } : null }
}

/** Changes the record only if the configuration has not changed since it was read. */
export function writeRecord(
  tree: Tree,
  { config }: Pick<StoredRecord, 'config'>,
  next: UpgradeRecord,
  budget: Budget,
): Promise<StoreOutcome> {
  return tree.writeConfig({ ...config.document, upgrade: printUpgradeRecord(next) }, config.version, budget)
}
