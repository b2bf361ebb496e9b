import { isStep, type JournalEvent, textOf } from './events.ts'
import { isLoss } from './leader-changes.ts'
import { stepWords } from './step-words.ts'
import type { Story, StoryKind } from './story.ts'

/** The server is stopped, and the lock taken, at most so long before or after the step that says why. */
const AROUND_MS = 30_000
/** How a server that was stopped on purpose looks to its agent. */
const LOOKS_LIKE: readonly StoryKind[] = ['crash', 'restart', 'leaderless']

interface Plan {
  readonly kind: 'upgrade' | 'restore'
  readonly reason: string
  /** The member that wrote the step down starts with other data, and takes the lock. */
  readonly takesLock: boolean
}

/** `null`: this is no step of an upgrade or of a restore. */
export function planOf(event: JournalEvent): Plan | null {
  const { member } = event
  if (isStep(event, 'did', 'upgrade in place') || isStep(event, 'did', 'admit clients')) {
    const takesLock = event.what === 'upgrade in place' && event.detail.phase === 'returned'
    return { kind: 'upgrade', reason: `${member} ${stepWords(event)}.`, takesLock }
  }
  switch (isStep(event, 'saw', 'REST request') ? (textOf(event.detail.for) ?? '') : '') {
    case 'restore':
      return {
        kind: 'restore',
        reason: `matriarchctl restore gave ${member} the data of an earlier moment.`,
        takesLock: true,
      }
    case 'failed-restore':
      return {
        kind: 'restore',
        reason: `matriarchctl restore failed, and gave ${member} its own data back.`,
        takesLock: true,
      }
    default:
      return null
  }
}

/** Adds a story for each step of an upgrade or a restore. It replaces the crash or the failover that this step looks like. */
export function withPlannedWork(stories: readonly Story[], events: readonly JournalEvent[]): readonly Story[] {
  let all = stories
  for (const anchor of events) {
    const plan = planOf(anchor)
    if (!plan) continue
    const parts = plan.takesLock ? lookalikes(all, anchor, plan.kind) : []
    const told = [...new Set([anchor, ...parts.flatMap((part) => part.events)])].sort((one, other) => one.at - other.at)
    const story: Story = {
      kind: plan.kind,
      from: Math.min(anchor.at, ...parts.map(({ from }) => from)),
      until: Math.max(anchor.at, ...parts.map(({ until }) => until)),
      subject: anchor.member,
      leaders: null,
      anchor,
      request: null,
      askedBy: null,
      isFormerSilent: false,
      events: told,
    }
    all = [...all.filter((one) => !parts.includes(one)), story]
  }
  return all
}

/** A failover to another member is a real one, and so is the end of the primary after the step. */
function lookalikes(stories: readonly Story[], { at, member }: JournalEvent, work: Plan['kind']): readonly Story[] {
  const distance = ({ anchor }: Story): number => Math.abs(anchor.at - at)
  const near = stories
    .filter((story) => distance(story) <= AROUND_MS)
    .sort((one, other) => distance(one) - distance(other))
  // A restore runs on the leader: if the lock came from another member, that was before it.
  const taking = near.find(
    ({ kind, leaders }) =>
      kind === 'failover' && leaders?.after === member && (work === 'upgrade' || (leaders.before ?? member) === member),
  )
  const isStop = ({ kind, subject, from, anchor }: Story): boolean =>
    subject === member && LOOKS_LIKE.includes(kind) && (from <= at || !isEndOfPrimary(anchor))
  return near.filter((story) => story === taking || isStop(story))
}

function isEndOfPrimary(event: JournalEvent): boolean {
  return isLoss(event) || (isStep(event, 'saw', 'PostgreSQL is not running') && event.detail.role === 'primary')
}
