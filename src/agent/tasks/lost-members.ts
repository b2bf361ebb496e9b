import { type MemberData, raftAddressOf } from '../../cluster/keys/member.ts'
import { type ClusterView, memberNamed } from '../../cluster/keys/view.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import type { LostMember, RaftGroup } from '../../ports/insight.ts'

/** A member that has been gone for longer is assumed to have been removed on purpose. */
const REMEMBERED_MS = 24 * 3_600_000

/** What the key of a member tells about when its agent last ran. */
interface MemberActivity {
  readonly data: MemberData
  /** When the member's published WAL position last changed, which proves that its agent ran. It is `null` if no change has been seen yet. */
  readonly movedAt: Instant | null
  /** Since when another member has been ahead in the WAL, while this member, which should follow at once, has published no new position. */
  readonly overdueAt: Instant | null
  /** When the member's key was first found missing; `null`: it exists. */
  readonly goneAt: Instant | null
}

/**
 * Remembers the members whose keys have expired or no longer change. The DCS forgets a member when its lease ends, but the DBA who is paged
 * later has to learn that it is missing, and since when.
 */
export class LostMembers {
  #view: ClusterView | null = null
  readonly #activity = new Map<string, MemberActivity>()

  recordView(view: ClusterView | null, now: Instant): void {
    if (!view || view === this.#view) return
    this.#view = view
    for (const [name, activity] of this.#activity) {
      if (memberNamed(view, name)) continue
      const goneAt = activity.goneAt ?? now
      // A member that published the state `stopped` is not lost, unless it left with the data of another cluster.
      const hasLeft = activity.data.state === 'stopped' && !hasForeignData(activity.data)
      if (hasLeft || elapsedMs(goneAt, now) > REMEMBERED_MS) this.#activity.delete(name)
      else this.#activity.set(name, { ...activity, goneAt })
    }
    const highestLsn = Math.max(...view.members.map(({ data }) => data.xlogLocation ?? 0))
    for (const { name, data } of view.members)
      this.#activity.set(name, nextActivity(this.#activity.get(name), data, highestLsn, now))
  }

  /** The members that are lost: those whose key is gone, unless a user has removed them, and those whose key seems no longer to be written. */
  list(
    now: Instant,
    { ttlMs, loopWaitMs, removedMembers }: Pick<ClusterSettings, 'ttlMs' | 'loopWaitMs' | 'removedMembers'>,
    group: RaftGroup | null = null,
  ): readonly LostMember[] {
    return [...this.#activity].flatMap(([name, { data, movedAt, overdueAt, goneAt }]) => {
      const { apiUrl } = data
      const raftAddress = raftAddressOf(data)
      if (goneAt !== null) {
        if (removedMembers.includes(name)) return []
        if (isRemoved(raftAddress, group) && !hasForeignData(data)) return []
        // The key expired `ttl` after its last renewal. The agent may have run for up to `loop_wait` after that renewal, so that time is subtracted.
        const byLeaseMs = elapsedMs(goneAt, now) + ttlMs - loopWaitMs
        // A member that has left because its data are of another cluster keeps its last problems, which explain that.
        const why = hasForeignData(data) ? { lastProblems: data.problems } : {}
        return [
          { name, apiUrl, raftAddress, goneForMs: Math.min(byLeaseMs, elapsedMs(movedAt ?? LONG_AGO, now)), ...why },
        ]
      }
      const overdueMs = elapsedMs(overdueAt ?? now, now)
      // A member whose WAL position has stopped following the others counts as lost only for about `ttl`. If its key still exists after that, its
      // agent has renewed the key and so is alive.
      return overdueMs > 2 * loopWaitMs && overdueMs <= ttlMs + loopWaitMs
        ? [{ name, apiUrl, goneForMs: overdueMs }]
        : []
    })
  }
}

/** Whether a user has removed the member with `matriarchctl raft remove`. The agent then no longer reports it as lost. */
function isRemoved(raftAddress: string | undefined, group: RaftGroup | null): boolean {
  return raftAddress !== undefined && group !== null && !group.members.some(({ address }) => address === raftAddress)
}

function hasForeignData({ problems }: MemberData): boolean {
  return problems.some(({ code }) => code === 'foreign_data')
}

/** Updates the record of a member whose key exists. `highestLsn` is the highest WAL position that any member has published. */
function nextActivity(
  before: MemberActivity | undefined,
  data: MemberData,
  highestLsn: number,
  now: Instant,
): MemberActivity {
  // `unchanged` is the earlier record, if the key existed then too and had the same WAL position.
  const unchanged = before?.goneAt === null && before.data.xlogLocation === data.xlogLocation ? before : null
  const shouldKeepUp = data.role === 'primary' || data.replicationState === 'streaming'
  const isOverdue = shouldKeepUp && (data.xlogLocation ?? highestLsn) < highestLsn
  const movedAt = unchanged ? unchanged.movedAt : before ? now : null
  return { data, movedAt, overdueAt: isOverdue ? (unchanged?.overdueAt ?? now) : null, goneAt: null }
}
