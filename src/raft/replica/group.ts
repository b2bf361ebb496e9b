/**
 * Each Raft group has a random ID. Log indexes and terms start at 1 in every group, so without the ID a member could take another group's log for its
 * own.
 */
import type { Transaction } from '../kv/command.ts'
import { KeyValues } from '../kv/key-values.ts'

/**
 * The group ID is an ordinary key outside every namespace, so releases that know no ID replicate and store it too.
 * It is written once and never changes.
 */
export const GROUP_KEY = 'raft-group-id'

/** The data of the snapshot at index 1 with which a group begins. */
export function foundingSnapshotData(group: string): string {
  return KeyValues.snapshotOf([{ key: GROUP_KEY, value: group, version: 1, lease: null }])
}

/** Gives an ID to a group that an earlier release founded. The first proposal wins. */
export function groupIdProposal(group: string): Transaction {
  const conditions = [{ kind: 'absent', key: GROUP_KEY }] as const
  return { branches: [{ conditions, changes: [{ kind: 'put', key: GROUP_KEY, value: group, lease: null }] }] }
}
