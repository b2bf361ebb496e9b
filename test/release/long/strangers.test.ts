// The REST API's defaults in a cluster that the last release made, and whose members were upgraded one at a time.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { LIMIT_MS, runAsAgent, testStrangers } from '../../acceptance/strangers.ts'
import { buildRelease, lacksCommit, PREVIOUS_RELEASE } from '../../harness/checkouts.ts'
import { armedPrimary } from '../../harness/fast-failover.ts'
import { until } from '../../harness/wait.ts'

const skip = lacksCommit(PREVIOUS_RELEASE)
if (skip) test('a cluster of the last release keeps strangers out after its upgrade', { skip }, () => {})
else
  testStrangers(async (cluster) => {
    const release = join(cluster.folder, 'release')
    await buildRelease(PREVIOUS_RELEASE, release)
    for (const member of cluster.members) member.useAgent([join(release, 'bin/matriarch'), '{cfg}'])
    await cluster.bootstrap(LIMIT_MS)
    const first = await armedPrimary(cluster, LIMIT_MS)
    await first.rest('PATCH', '/config', { postgresql: { parameters: { 'app.old': 's3cret0' } } }, LIMIT_MS)
    await until('the last release shows the secret', LIMIT_MS, async () =>
      (await first.rest('GET', '/config'))?.text.includes('s3cret0'),
    )
    for (const member of [...cluster.members.filter((one) => one !== first), first]) {
      await member.stop(LIMIT_MS)
      member.useAgent([cluster.programs.agent, '{cfg}'])
      await member.start()
      await cluster.healthy(LIMIT_MS)
      await armedPrimary(cluster, LIMIT_MS)
      assert.equal((await member.rest('POST', '/reload', undefined, LIMIT_MS))?.status, 403)
      assert.match((await member.rest('GET', '/config', undefined, LIMIT_MS))?.text ?? '', /"app.old": "<hidden>"/)
      // The tools of both releases work on a member, whichever release the leader runs.
      for (const ctl of [join(release, 'bin/matriarchctl'), cluster.programs.ctl]) {
        const run = (...words: string[]) => runAsAgent(member, [ctl, '-c', member.configFile, ...words])
        const { name: leader } = await cluster.healthy(LIMIT_MS)
        const { name: candidate } =
          leader === member.name ? (cluster.members.find((one) => one !== member) ?? first) : member
        await until('the switchover is accepted', LIMIT_MS, async () =>
          /Successfully switched over/.test(await run('switchover', '--force', '--candidate', candidate)),
        )
        await cluster.healthy(LIMIT_MS)
        for (const verb of ['pause', 'resume']) assert.match(await run(verb, '--wait'), /Success/)
      }
    }
  })
