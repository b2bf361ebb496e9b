import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl, run } from '../../harness/ctl.ts'
import type { ConfigDocument } from '../../harness/member.ts'
import { freePorts } from '../../harness/ports.ts'
import { until } from '../../harness/wait.ts'
import { backupFile, shareRepository, withoutPgBackRest } from '../../support/pgbackrest.ts'
import { story, withLogs } from '../../support/story.ts'

const LIMIT_MS = 120_000
const SIZE = '[\\d.]+ [kM]?B'
const PROGRESS = `${SIZE} of \\d+ MB \\(\\d+%\\), ${SIZE}/s, \\d+ (s|min) left`
const skip = withoutPgBackRest(process.env['PGBIN'])

let cluster: Cluster

before(async () => {
  if (skip) return
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'slow',
    members: ['n1', 'n2'],
    timing: { ttl: 30, loopWait: 2, retryTimeout: 10 },
    purpose: 'progress',
    dcs: { backup: { full: 'every week' } },
    placeOf: (_name, folder) => ({ env: { PGBACKREST_CONFIG: backupFile(folder) } }),
  })
  shareRepository(cluster)
  await cluster.bootstrap(LIMIT_MS).catch((error: unknown) => assert.fail(withLogs(error, cluster)))
})
after(() => cluster?.destroy())

function told(title: string, tell: () => Promise<void>): void {
  if (skip) test(title, { skip }, () => {})
  else story(title, () => cluster, tell, 4 * LIMIT_MS)
}

/** Runs a command on a terminal, with the configuration of n1, and returns what it has drawn. */
async function onTerminal(words: string): Promise<string> {
  const { configFile, folder } = cluster.member('n1')
  const line = `stty cols 120; ${cluster.programs.ctl} -c ${configFile} ${words}`
  const env = { PGBACKREST_CONFIG: backupFile(folder), SHELL: '/bin/sh' }
  const { code, stdout } = await run(cluster, 'script', ['-qec', line, '/dev/null'], { env, limitMs: LIMIT_MS })
  assert.equal(code, 0, stdout)
  return stdout
}

told(
  'reinit --wait prints the progress of the copy although its output is not a terminal, and status shows that progress too',
  async () => {
    const replica = cluster.member('n2')
    const basebackup = { 'max-rate': '1M', checkpoint: 'fast' }
    replica.config['postgresql'] = { ...(replica.config['postgresql'] as ConfigDocument), basebackup }
    replica.writeConfig()
    await replica.stop(LIMIT_MS)
    await replica.start()
    await cluster.healthy(LIMIT_MS)
    const reinit = ctl(cluster, ['reinit', 'slow', 'n2', '--force', '--wait'], { limitMs: LIMIT_MS })
    await until('status shows the copy', LIMIT_MS, async () => {
      const screen = (await ctl(cluster, ['status'])).stdout.replaceAll('\n', ' ')
      return new RegExp(`n2: creating replica, pg_basebackup: ${PROGRESS}`).test(screen)
    })
    const { stdout, stderr } = await reinit
    assert.match(stdout, /Reinitialize is completed on: n2/)
    assert.match(stderr, new RegExp(`^n2: creating replica, ${PROGRESS}`, 'm'))
  },
)

told('a backup, a test restore and a clone show their progress on a terminal', async () => {
  await until('the first backup is complete', LIMIT_MS, async () => {
    const { backups, running } = JSON.parse((await ctl(cluster, ['backups', '-f', 'json'])).stdout)
    return backups.length > 0 && running === null
  })
  for (let table = 0; table < 40; table += 1)
    await cluster.member('n1').sql(`CREATE TABLE bulk${table} AS SELECT md5(n::text) FROM generate_series(1, 30000) n`)
  const backup = await onTerminal('backups --make full --wait')
  assert.match(backup, /\] pgbackrest: [\d.]+ [kM]B of \d+ MB \(\d+%\).*Success: the full backup on n1 is complete/s)
  assert.match(await onTerminal('backups --test --wait'), /Success: the test restore on n2 is complete/)
  const into = join(cluster.member('n1').folder, 'copy')
  const [port] = await freePorts(1)
  try {
    const clone = await onTerminal(`clone --into ${into} --port ${port}`)
    assert.match(clone, new RegExp(`\\] restoring files: ${SIZE} of \\d+ MB.*Success: it runs`, 's'))
  } finally {
    await run(cluster, join(cluster.programs.postgresBin, 'pg_ctl'), ['-D', into, '-m', 'immediate', 'stop'])
  }
})
