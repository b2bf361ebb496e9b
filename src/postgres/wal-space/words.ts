// The texts with which a member reports that retained WAL is filling its disk. A `Holder` is what retains that WAL, and
// a `SlotStanding` says whether the agent may give a slot up, which makes it retain no WAL.

import { type Wording } from '../../cluster/problems/wording.ts'
import type { Holder, SlotStanding } from './verdict.ts'

export function holderName(holder: Holder): string {
  if (holder.kind === 'slot') return `slot ${holder.slot.name}`
  const names = { archiver: 'the archiver', replay: 'WAL replay', checkpoint: 'the last checkpoint' }
  return holder.kind === 'wal_keep_size' ? holder.kind : names[holder.kind]
}

const SLOT_ADVICE: Readonly<Record<SlotStanding, string>> = {
  'stalled member':
    'Its member makes no progress. The agent stops retaining WAL for the slot before the disk is full; then the member needs the archive, or has to be reinitialized',
  expendable: 'It is expendable: the agent stops retaining WAL for it before the disk is full, and reports the gap',
  'moving member': 'Its member lags, and keeps the slot while it makes progress. Write less, or enlarge the disk',
  synchronous:
    'WAL is always retained for a synchronous standby. Bring that standby back, add another one, or enlarge the disk',
  'switched off': 'Its member makes no progress, and give_up_member_slots is off. Bring it back, or enlarge the disk',
  paused: 'WAL is retained for every slot while the cluster is paused. Start its consumer, resume, or enlarge the disk',
  permanent:
    'Start its consumer, or enlarge the disk. If the consumer can be resynchronized, set expendable: true for it in slots',
  foreign: 'Start its consumer, drop the slot if it has none, or enlarge the disk',
}

const ADVICE = {
  archiver: 'Unarchived WAL is never removed. Repair archive_command or make it faster, or enlarge the disk',
  replay: 'Find out why replay lags or is paused, or enlarge the disk',
  checkpoint: 'Lower max_wal_size, or enlarge the disk',
  wal_keep_size: 'Lower wal_keep_size, or enlarge the disk',
}

/** The text contains no figures, because each change of it would rewrite the member key. */
export function retentionProblem(holder: Holder): Wording {
  const advice = holder.kind === 'slot' ? SLOT_ADVICE[holder.standing] : ADVICE[holder.kind]
  return { headline: `WAL retained by ${holderName(holder)} is filling the disk`, advice }
}
