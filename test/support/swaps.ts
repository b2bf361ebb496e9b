import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import type { Cluster } from '../harness/cluster.ts'
import type { CtlResult } from '../harness/ctl.ts'
import { reigns } from '../harness/ledger.ts'
import type { ConfigDocument } from '../harness/member.ts'
import { TwoSites } from '../harness/two-sites.ts'
import { until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { assertNothingLost } from './looks.ts'
import { testStore } from './store.ts'
import { story, withLogs } from './story.ts'

const WRITES_MS = 60_000

/** Gives the tests of a file two sites. @returns a function that declares such a test, whose failure shows the logs of both */
export function onTwoSites(dcs: ConfigDocument): (title: string, tell: (sites: TwoSites) => Promise<void>) => void {
  const clusters: Cluster[] = []
  let sites: TwoSites
  before(async () => {
    sites = await TwoSites.start({
      checkout: process.cwd(),
      store: testStore(),
      timing: { ttl: 20, loopWait: 1, retryTimeout: 3 },
      dcs,
      created: (cluster) => clusters.push(cluster),
    })
  })
  after(() => Promise.all(clusters.map((cluster) => cluster.destroy())))
  return (title, tell) =>
    story(
      title,
      () => sites.east,
      () => tell(sites).catch((error: unknown) => Promise.reject(withLogs(error, sites.west))),
      300_000,
    )
}

export function assertSucceeded({ code, stdout, stderr }: CtlResult): void {
  assert.equal(code, 0, stdout + stderr)
}

/**
 * Clients try to write at all members of both sites while something happens; no acknowledged row may be missing afterwards.
 * @returns the sites that acknowledged writes, in order. Two writable sites would alternate in this list.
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
