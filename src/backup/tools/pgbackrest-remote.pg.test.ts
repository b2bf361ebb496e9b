import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Authority } from '../../../test/support/certificates.ts'
import { pgBackRestVersion, withoutPgBackRest } from '../../../test/support/pgbackrest.ts'
import { leaveRoot, newCluster, postgresBinDir } from '../../../test/support/postgres.ts'
import { freePorts, systemClock, until } from '../../../test/support/real.ts'
import { BUCKET, S3_KEYS, S3Server, withoutS3 } from '../../../test/support/s3.ts'
import { runTool } from '../../pg-tools/tool.ts'
import type { Repository } from '../core/repository.ts'
import { testRestore } from '../test-restore.ts'
import { pgBackRest } from './pgbackrest.ts'

const skip = withoutPgBackRest(await postgresBinDir())
const DONE = { kind: 'done', output: '' }
const LOOPBACK = { extensions: 'subjectAltName=DNS:localhost,IP:127.0.0.1' }

/** Sets up a server that archives with the configuration file that `configure` writes. */
async function scene(t: TestContext) {
  await leaveRoot()
  const cluster = await newCluster()
  const authority = new Authority()
  t.after(async () => {
    authority.remove()
    await cluster.remove()
  })
  const { root, dataDir, socketDir, binDir } = cluster
  const file = (host: string): string => join(root, `${host}.conf`)
  const command = (host: string): string[] => ['pgbackrest', `--config=${file(host)}`]
  const configure = (host: string, options: Readonly<Record<string, string | number>>): Promise<void> => {
    const all = { 'lock-path': `${root}/lock-${host}`, 'log-level-file': 'off', 'compress-type': 'lz4', ...options }
    const lines = Object.entries(all).map(([name, value]) => `${name}=${value}\n`)
    const section = (isOfStanza: boolean): string =>
      lines.filter((line) => line.startsWith('pg1-') === isOfStanza).join('')
    return writeFile(file(host), `[global]\n${section(false)}[s]\npg1-path=${dataDir}\n${section(true)}`)
  }
  await cluster.configure(
    `archive_mode = on\narchive_command = '${command('db').join(' ')} --stanza=s archive-push %p'\n`,
  )
  const source = { dataDir, socketDir, port: String(cluster.port), user: 'postgres', password: null }
  const tool = pgBackRest(command('db'), 's')
  const read = async (by = tool) => {
    const outcome = await by.list(t.signal)
    assert.ok(outcome.kind === 'read', JSON.stringify(outcome))
    return outcome.repository
  }
  const restoresNewest = async ({ backups }: Repository, by = tool): Promise<void> => {
    const backup = backups.at(-1)
    assert.ok(backup)
    const outcome = await testRestore(
      { tool: by, backup, source, binDir, clock: systemClock, onProgress: () => {} },
      t.signal,
    )
    assert.deepEqual(outcome, { kind: 'good' })
    assert.deepEqual(await by.histories(await read(by), null, t.signal), new Map())
    assert.deepEqual(await by.recordTest(backup, { atMs: 1000, problem: null }, t.signal), DONE)
  }
  return { cluster, authority, command, configure, source, tool, read, restoresNewest }
}

test('pgBackRest works with one repository in S3 and one in a directory', { skip: skip || withoutS3 }, async (t) => {
  const { cluster, authority, command, configure, source, tool, read, restoresNewest } = await scene(t)
  const s3 = await S3Server.start(join(cluster.root, 's3'), authority.signed('s3', LOOPBACK))
  try {
    const options = {
      'repo1-type': 's3',
      'repo1-path': '/orders',
      'repo1-bundle': 'y',
      'repo1-s3-bucket': BUCKET,
      'repo1-s3-region': 'us-east-1',
      'repo1-s3-uri-style': 'path',
      'repo1-s3-key': S3_KEYS.id,
      'repo1-s3-key-secret': S3_KEYS.secret,
      'repo1-s3-endpoint': '127.0.0.1',
      'repo1-storage-port': s3.httpsPort,
      'repo1-storage-ca-file': authority.own.certfile,
      'repo2-path': join(cluster.root, 'two'),
      'repo2-bundle': 'y',
    }
    await configure('db', options)
    await cluster.start()
    const second = pgBackRest(command('db'), 's', 2)

    await t.test(
      'a backup in S3 is made and passes its restore test, whatever statement_timeout the site has',
      async () => {
        assert.deepEqual(await tool.createStanza?.(source, t.signal), DONE)
        await cluster.sql("ALTER ROLE postgres SET statement_timeout = '1ms'")
        assert.deepEqual(await tool.backup('full', source, t.signal), DONE)
        await restoresNewest(await read())
        assert.deepEqual((await read()).backups.at(-1)?.test, { atMs: 1000, problem: null })
        assert.deepEqual(await second.backup('full', source, t.signal), DONE)
      },
    )

    await t.test('an S3 endpoint with plain HTTP works from pgBackRest 2.58 on', async () => {
      await configure('db', { ...options, 'repo1-s3-endpoint': 'http://127.0.0.1', 'repo1-storage-port': s3.httpPort })
      assert.equal((await read()).problem === null, pgBackRestVersion() >= 2.58)
    })

    await t.test('a wrong key is reported with the answer of S3, and the key is not shown', async () => {
      await configure('db', { ...options, 'repo1-s3-key-secret': 'a-wrong-secret' })
      const { problem } = await read()
      assert.match(problem ?? '', /^repo1: .*403/)
      assert.doesNotMatch(problem ?? '', /a-wrong-secret/)
    })

    await t.test(
      'an S3 repository that is down is reported, and the backup in the directory passes its restore test',
      async () => {
        await configure('db', options)
        await s3.end()
        const repository = await read(second)
        assert.match(repository.otherProblem ?? '', /^repo1: .*unable to connect/)
        await restoresNewest(repository, second)
      },
    )
  } finally {
    await s3.end()
  }
})

test('pgBackRest works with a repository host', { skip }, async (t) => {
  const { cluster, authority, command, configure, source, tool, read, restoresNewest } = await scene(t)
  const [dbPort = 0, repositoryPort = 0] = await freePorts(2)
  const { certfile, keyfile } = authority.signed('localhost', LOOPBACK)
  const keys = (prefix: string) => ({
    [`${prefix}-ca-file`]: authority.own.certfile,
    [`${prefix}-cert-file`]: certfile,
    [`${prefix}-key-file`]: keyfile,
  })
  const tls = (port: number, other: string, otherPort: number, otherHost: string) => ({
    ...keys('tls-server'),
    'tls-server-address': '127.0.0.1',
    'tls-server-port': port,
    'tls-server-auth': 'localhost=s',
    ...keys(other),
    [other]: 'localhost',
    [`${other}-type`]: 'tls',
    [`${other}-port`]: otherPort,
    [`${other}-config`]: join(cluster.root, `${otherHost}.conf`),
  })
  await configure('db', tls(dbPort, 'repo1-host', repositoryPort, 'repository'))
  await configure('repository', {
    ...tls(repositoryPort, 'pg1-host', dbPort, 'db'),
    'repo1-path': join(cluster.root, 'repository'),
    'repo1-bundle': 'y',
    'pg1-port': source.port,
    'pg1-socket-path': source.socketDir,
  })
  for (const host of ['db', 'repository']) {
    const server = spawn('pgbackrest', [...command(host).slice(1), 'server'], { stdio: 'ignore' })
    t.after(() => server.kill('SIGKILL'))
  }
  await cluster.start()
  const onRepositoryHost = (...words: readonly string[]) =>
    runTool([...command('repository'), '--stanza=s', ...words], { limitMs: 120_000, signal: t.signal })
  await until('the stanza is made', 60_000, async () => {
    assert.deepEqual(await onRepositoryHost('stanza-create'), DONE)
    return true
  })

  await t.test('a backup that the repository host has made is listed, and passes its restore test', async () => {
    assert.equal((await onRepositoryHost('--type=full', '--start-fast', 'backup')).kind, 'done')
    await restoresNewest(await read())
    assert.deepEqual((await read()).backups.at(-1)?.test, { atMs: 1000, problem: null })
  })

  await t.test(
    'the database host makes a backup itself from pgBackRest 2.55 on, and with older versions leaves that to the repository host',
    async () => {
      const outcome = await tool.backup('incremental', source, t.signal)
      assert.deepEqual(outcome, pgBackRestVersion() >= 2.55 ? DONE : { kind: 'elsewhere' })
    },
  )
})
