// The texts with which a member reports that retained WAL is filling its disk. A `Holder` is what retains that WAL, and
// a `SlotStanding` says whether the agent may give a slot up, which makes it retain no WAL.

import type { Holder, SlotStanding } from './verdict.ts'

export function holderName(holder: Holder): string {
  if (holder.kind === 'slot') return `slot ${holder.slot.name}`
  const names = { archiver: 'the archiver', replay: 'WAL replay', checkpoint: 'the last checkpoint' }
  return holder.kind === 'wal_keep_size' ? holder.kind : names[holder.kind]
}

const SLOT_ADVICE: Readonly<Record<SlotStanding, string>> = {
  'stalled member':
    'Its member makes no progress. The agent gives the slot up before the disk is full; then the member needs the archive or a new copy',
  expendable: 'It is expendable: the agent gives it up before the disk is full, and reports the gap',
  'moving member': 'Its member lags, and keeps the slot while it makes progress. Write less, or enlarge the disk',
  synchronous:
    'The slot of a synchronous standby is never given up. Bring that standby back, add another one, or enlarge the disk',
  'switched off': 'Its member makes no progress, and give_up_member_slots is off. Bring it back, or enlarge the disk',
  paused: 'No slot is given up while the cluster is paused. Start its consumer, resume, or enlarge the disk',
  permanent:
    'Start its consumer, or enlarge the disk. If the consumer can be resynchronized, set expendable: true for it in slots',
  foreign: 'Start its consumer, drop the slot if it has none, or enlarge the disk',
}

const ADVICE = {
  archiver: 'Unarchived WAL is never given up. Repair archive_command or make it faster, or enlarge the disk',
  replay: 'Find out why replay lags or is paused, or enlarge the disk',
  checkpoint: 'Lower max_wal_size, or enlarge the disk',
  wal_keep_size: 'Lower wal_keep_size, or enlarge the disk',
}

/** The text contains no figures, because each change of it would rewrite the member key. */
export function retentionText(holder: Holder): string {
  const advice = holder.kind === 'slot' ? SLOT_ADVICE[holder.standing] : ADVICE[holder.kind]
  return `WAL retained by ${holderName(holder)} is filling the disk. ${advice}`
}

export function givenUpText(names: readonly string[]): string | null {
  if (names.length === 0) return null
  return `To keep its disk from filling up, it gave up the WAL of slot ${names.join(', ')}. Whoever used the slot needs the archive or a new copy`
}
