import assert from 'node:assert/strict'
import type { Cluster } from '../harness/cluster.ts'
import type { CtlResult } from '../harness/ctl.ts'
import { reigns } from '../harness/ledger.ts'
import type { TwoSites } from '../harness/two-sites.ts'
import { until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { assertNothingLost } from './looks.ts'

const WRITES_MS = 60_000

export function assertSucceeded({ code, stdout, stderr }: CtlResult): void {
  assert.equal(code, 0, stdout + stderr)
}

/**
 * Clients try to write at all members of both sites while something happens; no acknowledged row may be missing afterwards.
 * @returns the sites that acknowledged writes, in their order: two writable sites would alternate
 */
export async function sitesWritten(
  sites: TwoSites,
  endsAt: Cluster,
  happens: () => Promise<void>,
): Promise<readonly string[]> {
  const writer = await Writer.start(sites, { everyMs: 25 })
  try {
    await until('the writer writes', WRITES_MS, () => writer.acknowledged.length > 5)
    await happens()
    const since = performance.now()
    await until(`${endsAt.scope} takes writes`, WRITES_MS, () =>
      endsAt.members.some(({ name }) => writer.firstWrite(name, since)),
    )
  } finally {
    await writer.stop()
  }
  assertNothingLost(await writer.account())
  return reigns(
    writer.acknowledged.map((row) => ({ ...row, node: row.node.slice(0, -1) })),
    0,
  )
}
