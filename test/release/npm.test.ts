import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { freshClone, sh } from '../harness/checkouts.ts'
import { Cluster } from '../harness/cluster.ts'
import { run } from '../harness/ctl.ts'
import { until } from '../harness/wait.ts'

const HEAL_MS = 90_000

const SOURCES = {
  'a git URL': async (clone: string) => `git+file://${clone}`,
  'a package made in a fresh clone': async (clone: string) =>
    join(clone, (await sh(clone, 'npm pack --silent')).trim()),
}

for (const [title, sourceOf] of Object.entries(SOURCES)) {
  test(`Matriarch, installed by npm from ${title}, runs a cluster through a drill and a failover`, async (t) => {
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      scope: 'installed',
      members: ['n1', 'n2'],
      timing: { ttl: 7, loopWait: 1, retryTimeout: 3 },
      purpose: 'npm',
    })
    t.after(() => cluster.destroy())
    const [clone, project] = [join(cluster.folder, 'clone'), join(cluster.folder, 'project')]
    await freshClone(clone)
    mkdirSync(project)
    writeFileSync(join(project, 'package.json'), '{}')
    await sh(project, 'npm install --prefer-offline --no-audit "$1" && rm -r "$2"', await sourceOf(clone), clone)
    const bin = join(project, 'node_modules/.bin')

    for (const member of cluster.members) member.useAgent([join(bin, 'matriarch'), '{cfg}'])
    await cluster.bootstrap(HEAL_MS)
    const [n1, n2] = [cluster.member('n1'), cluster.member('n2')]
    await n1.sql('CREATE TABLE kept AS SELECT 1 AS id')
    await until('n2 has the row', HEAL_MS, () => n2.sql('TABLE kept'))
    const ctl = (...words: readonly string[]) =>
      run(cluster, join(bin, 'matriarchctl'), ['-c', n1.configFile, ...words], { limitMs: HEAL_MS })
    await until('status has nothing to report', HEAL_MS, async () => {
      const { code, stdout } = await ctl('status')
      assert.equal(code, 0, stdout)
      return true
    })
    const drill = await ctl('drill', '--switchover', '--force')
    assert.equal(drill.code, 0, drill.stdout + drill.stderr)
    assert.match(drill.stdout, /Lost commits +0\b/)
    assert.equal(await cluster.healthy(HEAL_MS), n2)
    await n2.killHost()
    await cluster.writable(HEAL_MS, { otherThan: n2 })
    assert.deepEqual(await n1.sql('DELETE FROM kept RETURNING id'), [{ id: 1 }])
    assert.match((await ctl('list')).stdout, /n1 .*Leader/)
    const imports = `import('matriarch').then((library) => console.log(typeof library.MatriarchClient))`
    assert.equal(await sh(project, 'node -e "$1"', imports), 'function\n')
  })
}
