import { access, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { SLOT_NAME, type UnrecordedSlots } from '../../cluster/keys/logical-slots.ts'
import { type Lsn, parseLsn } from '../../cluster/wal/lsn.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import type { Context } from '../context.ts'
import type { SlotSituation } from '../core/wanted-slots.ts'
import { errorCode, errorText, exists } from '../files.ts'
import { isOwnFailoverSlot } from './failover-slots.ts'
import { isUnrecorded } from './unrecorded.ts'

/**
 * The agent puts this file into the directory of a slot that the DCS has recorded. If the DCS lacks such a slot later, it was dropped on
 * purpose. PostgreSQL ignores the file, deletes it with the slot, and leaves it out of base backups.
 */
const RECORDED_MARK = 'matriarch.recorded'

/** The byte offsets of the fields in a slot's `state` file (`ReplicationSlotOnDisk`). `format` is the file version that PostgreSQL 17 introduced. */
const STATE_FILE = {
  format: 5,
  formatAt: 8,
  persistencyAt: 84,
  confirmedAt: 112,
  syncedAt: 193,
  failoverAt: 194,
} as const

/** The position of a persistent failover slot that was created on this server; `null`: it is another kind of slot. */
function ownFailoverPosition(state: Buffer): Lsn | null {
  if (state.length <= STATE_FILE.failoverAt || state.readUInt32LE(STATE_FILE.formatAt) !== STATE_FILE.format)
    return null
  const isOwn =
    state.readUInt32LE(STATE_FILE.persistencyAt) === 0 &&
    state[STATE_FILE.syncedAt] === 0 &&
    state[STATE_FILE.failoverAt] === 1
  return isOwn ? parseLsn(Number(state.readBigUInt64LE(STATE_FILE.confirmedAt))) : null
}

function isMissing(error: unknown): boolean {
  return errorCode(error) === 'ENOENT'
}

/**
 * A primary can fail before it has recorded a new failover slot in the DCS, and the new primary then does not know that a consumer has lost its slot.
 * So the former primary remembers such slots, even after a rewind has deleted them, and reports them in its member key. The class also notices a
 * permanent slot that was dropped and created again.
 */
export class UnrecordedSlotTracker {
  readonly #context: Pick<Context, 'config' | 'log'>
  /** The failover slots that this server created as the primary and that the DCS lacks, with their confirmed positions. */
  readonly #unrecorded = new Map<string, Lsn>()
  /** The failover slots that are known to have `RECORDED_MARK`. */
  #marked = new Set<string>()
  /** The permanent slots into which `recreatedAmong` has put that mark. */
  #permanent = new Set<string>()

  constructor(context: Pick<Context, 'config' | 'log'>) {
    this.#context = context
  }

  get unrecorded(): UnrecordedSlots {
    return Object.fromEntries(this.#unrecorded)
  }

  /**
   * Finds this server's own failover slots that lack `RECORDED_MARK`, and adds them to the unrecorded ones. It reads their files and uses no SQL,
   * because a diverged server is rewound without being started.
   */
  async readDisk(): Promise<void> {
    this.#marked.clear()
    this.#permanent.clear()
    const names = await readdir(this.#path()).catch(() => [])
    for (const name of names.filter((one) => SLOT_NAME.test(one))) {
      const state = await readFile(this.#path(name, 'state')).catch(() => null)
      const position = state && ownFailoverPosition(state)
      if (position !== null && !(await exists(this.#path(name, RECORDED_MARK)))) this.#unrecorded.set(name, position)
    }
  }

  /** Whether the stopped server has this slot. If its directory cannot be examined, the slot counts as there. */
  has(name: string): Promise<boolean> {
    return access(this.#path(name)).then(
      () => true,
      (error: unknown) => !isMissing(error),
    )
  }

  /** Marks the slots that the DCS has recorded by now, and takes them off the list of unrecorded ones. */
  async markRecordedSlots(situation: SlotSituation, { slots, inRecovery }: Observation): Promise<void> {
    // A slot leaves the list once the DCS has heard of it. A primary lists none, because it records its own slots in the DCS, and a member of a
    // standby cluster lists none either.
    for (const [name, position] of this.#unrecorded)
      if (!inRecovery || situation.settings.standbyCluster || !isUnrecorded(situation, name, position))
        this.#unrecorded.delete(name)
    const recorded = slots
      .filter(isOwnFailoverSlot)
      .filter(({ name, confirmedFlushLsn: at }) => at !== null && !isUnrecorded(situation, name, at))
      .map(({ name }) => name)
    for (const name of recorded) if (!this.#marked.has(name)) await this.#mark(name)
    this.#marked = new Set(recorded)
  }

  /**
   * Puts a mark file into each permanent slot of a primary, because a slot that is dropped and created again between two cycles looks the same in
   * SQL.
   * @returns the slots that have lost their mark since the last call
   */
  async recreatedAmong(names: readonly string[]): Promise<readonly string[]> {
    const recreated: string[] = []
    const marked = new Set<string>()
    for (const name of names) {
      const wasMarked = this.#permanent.has(name)
      const isGone = wasMarked && (await access(this.#path(name, RECORDED_MARK)).then(() => false, isMissing))
      if (isGone) recreated.push(name)
      if (wasMarked || (await this.#mark(name))) marked.add(name)
    }
    this.#permanent = marked
    return recreated
  }

  /** @returns whether the mark is there */
  async #mark(name: string): Promise<boolean> {
    try {
      await writeFile(this.#path(name, RECORDED_MARK), '')
      return true
    } catch (error) {
      if (!isMissing(error)) this.#context.log.warning(`Slot ${name} cannot be marked as recorded: ${errorText(error)}`)
      return false
    }
  }

  #path(...parts: readonly string[]): string {
    return join(this.#context.config().postgresql.dataDir, 'pg_replslot', ...parts)
  }
}
