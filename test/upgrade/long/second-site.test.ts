// A standby cluster follows the in-place upgrade of its partner, and its rollback.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Cluster } from '../../harness/cluster.ts'
import { CountingClients } from '../../harness/counting-clients.ts'
import { type CtlResult, ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { Pooler } from '../../harness/pooler.ts'
import type { TwoSites } from '../../harness/two-sites.ts'
import { NewVersion } from '../../harness/upgrade/new-version.ts'
import { until } from '../../harness/wait.ts'
import { onTwoSites } from '../../support/swaps.ts'
import { ends, LIMIT_MS, majorOf, NEWER } from '../scene.ts'

const told = onTwoSites({})

const rejoin = (site: Cluster): Promise<CtlResult> =>
  ctl(site, ['demote-cluster', '--rejoin', '--force'], { limitMs: LIMIT_MS })

/** The major versions of the data that a member has set aside, oldest first. */
function setAside({ folder }: Member): readonly string[] {
  const names = readdirSync(folder).filter((name) => /^data\.(replaced|kept)-/.test(name))
  return names.sort().map((name) => readFileSync(join(folder, name, 'PG_VERSION'), 'utf8').trim())
}

async function westStreams({ east, west }: TwoSites, major: string): Promise<void> {
  const table = `mark_${Date.now()}`
  await (await east.writable(LIMIT_MS)).sql(`CREATE TABLE ${table} ()`)
  for (const member of west.members) {
    await until(`${member.name} has ${table}`, LIMIT_MS, () => member.sql(`SELECT FROM ${table}`))
    assert.equal(await majorOf(member), major)
  }
}

const oldDataGo = ({ members }: Cluster): Promise<boolean> =>
  until('the old data are deleted', LIMIT_MS, () => members.every((member) => setAside(member).length === 0))

told(
  'a standby cluster is copied anew after the in-place upgrade of its primary cluster and again after the rollback, and then deletes the data that it has set aside',
  async (sites) => {
    const { east, west } = sites
    const newer = new NewVersion(east, NEWER.binDir, NEWER.major)
    const old = await majorOf(east.member('east1'))
    await ends(rejoin(west), 1, /standby cluster already, and has found no upgraded partner/)
    await ends(newer.inPlace(), 0, /east2 keeps the data/)
    const check = async (copy: object): Promise<string> =>
      JSON.stringify((await west.member('west1').rest('POST', '/rejoin-check', copy, LIMIT_MS))?.json)
    assert.match(await check({ major: 99, bytes: 1e18 }), /PostgreSQL 99 is not installed.*a second copy needs/)
    await ends(rejoin(west), 0, new RegExp(`was upgraded to PostgreSQL ${NEWER.major}`))
    await westStreams(sites, NEWER.major)
    await ends(ctl(west, ['upgrade', 'back', '--force']), 1, /roll back its source/)
    await ends(sites.swap(west), 1, /east has an unfinished in-place upgrade/)
    assert.deepEqual(west.members.map(setAside), [[old], [old]])

    await ends(newer.upgrade('back', '--force'), 0, /is back on/)
    await ends(rejoin(west), 0, new RegExp(`was rolled back to PostgreSQL ${old}`))
    await westStreams(sites, old)
    await oldDataGo(west)
  },
)

told(
  "after an in-place upgrade, a rejoin of the standby cluster that a host's crash interrupts can be repeated, upgrade finish makes that cluster delete the data that the rejoin set aside, and a later swap causes no client error",
  async (sites) => {
    const { east, west } = sites
    const newer = new NewVersion(east, NEWER.binDir, NEWER.major)
    const old = await majorOf(await sites.healthy(LIMIT_MS))
    const pooler = await Pooler.start(east, { partner: west })
    const clients = await CountingClients.start(pooler.address, ['keep'], { perSecond: 10, limitMs: LIMIT_MS })
    try {
      await ends(newer.inPlace(), 0, /keeps the data/)
      const [early, late] = [west.member('west1'), west.member('west2')]
      await late.stop(LIMIT_MS)
      await until('west2 has left the DCS', LIMIT_MS, async () => !(await ctl(west, ['list'])).stdout.includes('west2'))
      const interrupted = rejoin(west)
      await until('west1 has set its data aside', LIMIT_MS, () => setAside(early).length > 0)
      await early.killHost()
      await early.start()
      await ends(rejoin(west), 0, /west is a standby cluster/)
      await interrupted
      // This member returns with data from before the upgrade, whose system identifier is no longer that of its cluster.
      await late.start()
      await westStreams(sites, NEWER.major)
      assert.deepEqual(west.members.map(setAside), [[old], [old]])

      await ends(newer.upgrade('finish', '--force'), 0, /stays on/)
      await until('the old data are deleted', LIMIT_MS, () => !readdirSync(early.folder).join().includes('replaced'))
      assert.deepEqual(setAside(late), [old], 'the command has not seen these data, so they stay')
      await sites.healthy(LIMIT_MS)
      await ends(sites.swap(west), 0, /west is the primary cluster/)
      await clients.goOn(LIMIT_MS)
      await clients.stop()
      assert.deepEqual({ errors: clients.errors, lost: await clients.lost() }, { errors: [], lost: [] })
    } finally {
      await clients.stop()
      await pooler.stop()
    }
  },
)
