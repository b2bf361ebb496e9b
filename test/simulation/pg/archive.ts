import type { Lsn } from '../../../src/cluster/wal/lsn.ts'
import type { Timeline } from '../../../src/cluster/wal/timeline.ts'
import { type Branch, branchAt, includes, type WalPosition } from './wal.ts'

/** `archive_timeout`: a primary ends a segment and archives it this often. */
export const ARCHIVE_EVERY_MS = 20_000

/** The WAL archive of a cluster. Every primary writes to it, and standbys with a `restore_command` read from it. */
export class Archive {
  /** How far each branch is archived. A branch has an entry once its history file is archived, and the LSN is the end of its last finished segment. */
  readonly #ends = new Map<Branch, Lsn>()

  store({ branch, lsn }: WalPosition): void {
    const isTaken = (other: Branch): boolean =>
      other !== branch && other.timeline === branch.timeline && other.systemIdentifier === branch.systemIdentifier
    // The files of two branches with one number have the same names, and an archive command overwrites nothing.
    if (![...this.#ends.keys()].some(isTaken)) this.#ends.set(branch, lsn)
  }

  /** The highest number of which there is a history file; 0: none. */
  newestTimeline(systemIdentifier: string): Timeline {
    const own = [...this.#ends.keys()].filter((branch) => branch.systemIdentifier === systemIdentifier)
    return Math.max(0, ...own.map((branch) => branch.timeline)) as Timeline
  }

  /** How far a standby at `position` gets, on the newest timeline that continues its WAL; `null`: no further. */
  beyond(position: WalPosition): WalPosition | null {
    const [newest] = [...this.#ends]
      .map(([branch, lsn]) => ({ branch, lsn }))
      .filter((end) => includes(end, position))
      .sort((a, b) => b.branch.timeline - a.branch.timeline)
    return newest && newest.lsn > position.lsn ? { branch: branchAt(newest.branch, newest.lsn), lsn: newest.lsn } : null
  }
}
