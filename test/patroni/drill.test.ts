import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { drillTables, startDrill } from '../support/drill.ts'
import { HEAL_MS, SideBySide } from '../support/side-by-side.ts'
import { story } from '../support/story.ts'

let both: SideBySide

before(async () => {
  both = await SideBySide.start('pp')
})

after(() => both?.cluster.destroy())

story(
  'matriarchctl drill --switchover works on a cluster that Patroni runs, and its report has no lost row and no forecast',
  () => both.cluster,
  async (cluster) => {
    const old = await cluster.healthy(HEAL_MS)
    const { code, report } = await startDrill(cluster, old, ['--switchover', '--max-lost', '0']).ended()
    const next = await cluster.healthy(HEAL_MS)
    assert.deepEqual(report.reasons, [])
    assert.deepEqual([code, report.lost, report.twoWriters, report.forecast], [0, 0, [], null])
    assert.deepEqual(report.primaries, [old.name, next.name])
    assert.deepEqual(await drillTables(next), [])
  },
)
