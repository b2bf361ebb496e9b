import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { appendFile, chmod, readdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { withoutPgBackRest } from '../../../test/support/pgbackrest.ts'
import { leaveRoot, newCluster, postgresBinDir } from '../../../test/support/postgres.ts'
import type { Amount } from '../../cluster/reports/work-progress.ts'
import { parseBackupPlan } from '../../cluster/settings/backup-plan.ts'
import { tryArchive } from '../../pg-tools/archive-trial.ts'
import { dueBackup } from '../core/due.ts'
import { backupFor } from '../core/restorable.ts'
import { pgBackRest } from './pgbackrest.ts'

const skip = withoutPgBackRest(await postgresBinDir())

test('pgBackRest works with two repositories', { skip }, async (t) => {
  await leaveRoot()
  const cluster = await newCluster()
  t.after(() => cluster.remove())
  const { root, dataDir, socketDir } = cluster
  const { signal } = t
  const file = join(root, 'pgbackrest.conf')
  await writeFile(
    file,
    `[global]\nrepo1-path=${root}/one\nlock-path=${root}/lock\nlog-level-file=off\ncompress-type=none\nrepo1-bundle=y\n`,
  )
  const command = ['pgbackrest', `--config=${file}`]
  await cluster.configure(
    `archive_mode = on\narchive_command = '${command.join(' ')} --pg1-path=${dataDir} --stanza=s archive-push %p'\n`,
  )
  await cluster.start()
  const source = { dataDir, socketDir, port: String(cluster.port), user: 'postgres', password: null }
  const [first, second] = [pgBackRest(command, 's'), pgBackRest(command, 's', 2)]
  const read = async (tool = first) => {
    const outcome = await tool.list(signal)
    assert.ok(outcome.kind === 'read', JSON.stringify(outcome))
    return outcome.repository
  }
  const DONE = { kind: 'done', output: '' }
  const plan = parseBackupPlan({ full: 'every 9999 weeks' })
  assert.ok(plan)

  await t.test(
    'a backup.repository that pgBackRest does not have is reported, and once that repository is configured, the stanza can be created in it',
    async () => {
      assert.deepEqual(await first.createStanza?.(source, signal), DONE)
      assert.match((await read(second)).problem ?? '', /backup.repository is 2, but pgBackRest has only repo1/)
      await appendFile(file, `repo2-path=${root}/two\nrepo2-bundle=y\n`)
      assert.equal((await read()).lacksStanza, true)
      assert.deepEqual(await first.createStanza?.(source, signal), DONE)
    },
  )

  await t.test('a cluster that is added as a writer twice is listed once', async () => {
    const id = randomUUID()
    assert.deepEqual(await pgBackRest(command, 'other').writers.list(signal), [])
    assert.deepEqual(await first.writers.list(signal), [])
    for (const tool of [first, second]) assert.deepEqual(await tool.writers.add(id, signal), DONE)
    assert.deepEqual(await first.writers.list(signal), [id])
  })

  await t.test(
    'a backup in only one of the repositories causes no problem report, and a backup stays due in the other',
    async () => {
      const amounts: Amount[] = []
      assert.deepEqual(await second.backup('full', source, signal, (amount) => amounts.push(amount)), DONE)
      const { bytes = 0 } = (await read(second)).backups[0] ?? {}
      const isNear = (value?: number | null): boolean => Math.abs((value ?? 0) / bytes - 1) < 0.03
      assert.ok(isNear(amounts[amounts.length >> 1]?.totalBytes), 'the total is known halfway')
      assert.ok(isNear(amounts.at(-1)?.doneBytes), `${amounts.at(-1)?.doneBytes} of ${bytes} bytes were reported`)
      assert.equal((await read()).problem, null)
      assert.equal(dueBackup(plan, await read(first), Date.now()).kind, 'backup')
      assert.equal(dueBackup(plan, await read(second), Date.now()).kind, 'nothing')
    },
  )

  await t.test('a warning about the configuration does not hide the backups', async (step) => {
    const correct = await readFile(file)
    step.after(() => writeFile(file, correct))
    await appendFile(file, 'misspelt-option=1\n')
    assert.equal((await read()).backups.length, 1)
  })

  await t.test(
    'a trial run of archive_command returns the error of a repository that cannot be read or written, and leaves no test file behind',
    async (step) => {
      const refused = { file: '000000010000000000000009', member: 'n/1' }
      const trial = (stanza: string) =>
        tryArchive(`${command.join(' ')} --stanza=${stanza} archive-push "%p"`, refused, signal)
      const folder = join(root, 'one/archive/s', `${(await read()).database?.version}-1`, '0000000100000000')
      const others = async () => (await readdir(folder)).filter((name) => !name.startsWith('00000001'))
      assert.equal(await trial('s'), null)
      assert.deepEqual(await others(), [])
      assert.match(String(await trial('other')), /^in a test read: ERROR.*missing file .*archive.info/)
      assert.deepEqual(await readdir(join(root, 'one/archive')), ['s'])
      const closed = spawnSync('pgbackrest', ['help', 'repo-put']).status === 0 ? folder : dirname(folder)
      await chmod(closed, 0o555)
      step.after(() => chmod(closed, 0o750))
      assert.match(String(await trial('s')), /^in a test write: ERROR.*Permission denied/)
    },
  )

  await t.test(
    'a trial run of archive_command also tests writing if pgBackRest lacks the command repo-put',
    async (step) => {
      const program = join(root, 'pgbackrest')
      const refusal = `echo "ERROR: [048]: invalid command 'repo-put'" >&2; exit 48`
      await writeFile(program, `#!/bin/sh\ncase "$*" in *repo-put*) ${refusal};; esac\nexec pgbackrest "$@"\n`, {
        mode: 0o755,
      })
      const refused = { file: '000000010000000000000009', member: 'n1' }
      const trial = () => tryArchive(`${program} --config=${file} --stanza=s archive-push %p`, refused, signal)
      const archive = join(root, 'one/archive/s', `${(await read()).database?.version}-1`)
      assert.equal(await trial(), null)
      assert.ok(!(await readdir(archive)).includes('trial-n1'))
      await chmod(archive, 0o555)
      step.after(() => chmod(archive, 0o750))
      assert.match(String(await trial()), /^in a test write: ERROR.*Permission denied/s)
    },
  )

  await t.test('a broken repository is reported, and the backup in the other one is restored', async (step) => {
    await chmod(join(root, 'one'), 0)
    step.after(() => chmod(join(root, 'one'), 0o700))
    assert.match((await read(first)).problem ?? '', /^repo1: .*Permission denied/)
    assert.equal((await read(second)).problem, null)
    assert.match((await read(second)).otherProblem ?? '', /^repo1: .*Permission denied/)
    const backup = backupFor(await read(first), null, 's')
    assert.ok(typeof backup !== 'string')
    assert.deepEqual(await first.restore({ into: join(root, 'copy'), backup, until: { kind: 'newest' } }, signal), DONE)
  })
})

test("a restore that finds pgBackRest's lock taken is refused, and does not count as a fault of the backup", async (t) => {
  const tool = pgBackRest(['sh', '-c', 'echo "ERROR: [050]: unable to acquire lock on file" >&2; exit 50'], 's')
  const outcome = await tool.restore({ into: 'unused', backup: { label: 'b' }, until: { kind: 'newest' } }, t.signal)
  assert.equal(outcome.kind, 'refused')
})

test('a warning before the JSON of pgbackrest info, as version 2.60 prints it, is skipped, and output without JSON is quoted in the error', async (t) => {
  const listed = (output: string) => pgBackRest(['sh', '-c', 'echo "$0"', output], 's').list(t.signal)
  const warning = "P00   WARN: configuration file contains invalid option 'misspelt'"
  assert.equal((await listed(`${warning}\n[{"backup":[],"db":[]}]`)).kind, 'read')
  assert.match(JSON.stringify(await listed(warning)), /cannot be understood: .*invalid option 'misspelt'/)
})
