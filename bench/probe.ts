import type { Cluster } from '../test/harness/cluster.ts'
import { dualWriteMs, longestGap } from '../test/harness/ledger.ts'
import type { Member } from '../test/harness/member.ts'
import { sleep, until } from '../test/harness/wait.ts'
import { Writer } from '../test/harness/writer.ts'

/** What one run of a scenario measured; the unit ends the name. */
export type Figures = Readonly<Record<string, number>>

export const HEAL_MS = 180_000

export interface Probe {
  readonly before?: (old: Member) => Promise<void>
  readonly act: (old: Member) => Promise<void>
  /** The same member is expected to come back. */
  readonly inPlace?: boolean
  /** How long to go on writing after writes were possible again. */
  readonly watchMs?: number
  readonly after?: (old: Member) => Promise<void>
}

interface Measured {
  readonly figures: Figures
  /** When the first write after the event was acknowledged. */
  readonly firstWriteAt: number
}

/** Writes to every member while something happens to the primary. */
export async function probe(
  cluster: Cluster,
  { before, act, inPlace = false, watchMs = 1000, after }: Probe,
): Promise<Measured> {
  const old = await cluster.healthy(HEAL_MS)
  await before?.(old)
  const writer = await Writer.start(cluster)
  await sleep(1500)
  const since = performance.now()
  await act(old)
  const first = await until('writes go on', HEAL_MS, () => {
    if (!inPlace) return writer.acknowledged.find((row) => row.sentAt > since && row.node !== old.name)
    const gap = longestGap(writer.acknowledged, since)
    // A restart in place takes hardly more than 100 ms; between two writes there are some 10.
    return gap.ms > 60 && writer.firstWrite(old.name, gap.from)
  })
  await sleep(watchMs)
  await after?.(old)
  await writer.stop()
  const healing = performance.now()
  for (const member of cluster.members) if (!member.isRunning) await member.start()
  await cluster.healthy(HEAL_MS)
  const account = await writer.account()
  const figures = {
    gapMs: Math.round(longestGap(writer.acknowledged, since).ms),
    dualWriteMs: Math.round(dualWriteMs(writer.acknowledged, old.name, first.node, since)),
    healedMs: Math.round(performance.now() - healing),
    acknowledged: account.acknowledged,
    lost: account.lost.length,
  }
  return { figures, firstWriteAt: first.at }
}
