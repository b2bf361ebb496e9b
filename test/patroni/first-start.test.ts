import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../harness/cluster.ts'
import { assertNoBug } from '../support/looks.ts'
import { HEAL_MS, SideBySide } from '../support/side-by-side.ts'

async function begin(cluster: Cluster): Promise<void> {
  await Promise.all(cluster.members.map((member) => member.start()))
  await cluster.healthy(HEAL_MS)
}

for (const kinds of ['mpm', 'pmp']) {
  test(`when three empty members start at once (${kinds}, where m is Matriarch and p is Patroni), one of them bootstraps the cluster`, async (t) => {
    const { cluster } = await SideBySide.start(kinds, { begin })
    t.after(() => cluster.destroy())
    assert.equal(
      cluster.members.filter((one) => one.logSince().includes('trying to bootstrap a new cluster')).length,
      1,
    )
    assertNoBug(cluster)
  })
}
