import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before } from 'node:test'
import pg from 'pg'
import type { Problem } from '../../../src/cluster/reports/problem.ts'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { type ConfigDocument, type Member, REPLICATION } from '../../harness/member.ts'
import { recycleWal } from '../../harness/missing-wal.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { until } from '../../harness/wait.ts'
import { Authority, type Certificate } from '../../support/certificates.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 60_000

let cluster: Cluster
let primary: Member
/** Its agent's stderr is a pipe, as under systemd or in a container. */
let piped: Member
/** It logs as the image does. */
let collected: Member
const authority = new Authority()

const section = (member: Member): ConfigDocument => member.config['postgresql'] as ConfigDocument

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'causes',
    purpose: 'no-stream',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 30, loopWait: 2, retryTimeout: 10 },
    placeOf: (_name, folder) => ({ env: { HOME: folder } }),
    dcs: {
      member_slots_ttl: 0,
      postgresql: {
        use_pg_rewind: true,
        parameters: { shared_buffers: '16MB', max_wal_senders: 4, wal_keep_size: 16, wal_keep_segments: 1 },
      },
    },
  })
  ;[primary, piped, collected] = cluster.members as [Member, Member, Member]
  piped.useAgent(['/bin/bash', '-c', 'exec "$0" "$1" 2> >(cat >&2)', cluster.programs.agent, '{cfg}'])
  Object.assign(section(collected)['parameters'] as object, { logging_collector: 'on', log_destination: 'csvlog' })
  await cluster.bootstrap(LIMIT_MS)
})

after(async () => {
  authority.remove()
  await cluster?.destroy()
})

/** Changes the member's configuration file, and returns a function that undoes the change. */
function rewrite(member: Member, changes: ConfigDocument): () => void {
  const before = section(member)
  const write = (postgresql: ConfigDocument): void => {
    member.config['postgresql'] = postgresql
    member.writeConfig()
    member.signalAgent('SIGHUP')
  }
  write({ ...before, ...changes })
  return () => write(before)
}

function logsInWith(member: Member, keywords: ConfigDocument): () => void {
  const authentication = {
    ...(section(member)['authentication'] as object),
    replication: { ...REPLICATION, ...keywords },
  }
  return rewrite(member, { authentication })
}

async function endStream({ name }: Member): Promise<void> {
  await primary.sql('SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = $1', [name])
}

async function problems(): Promise<readonly Problem[]> {
  return JSON.parse((await ctl(cluster, ['status', '--json'])).stdout).problems
}

/** Waits until the first item of `status` names the cause, and checks its first advice. */
async function firstItem(cause: RegExp, advice: RegExp, meanwhile = async (): Promise<void> => {}): Promise<Problem> {
  const item = await until(`the first item matches ${cause}`, LIMIT_MS, async () => {
    await meanwhile()
    const all = await problems()
    if (!all[0] || !cause.test(all[0].text)) throw new Error(JSON.stringify(all.map(({ text }) => text)))
    return all[0]
  })
  assert.match(item.ways[0]?.text ?? '', advice, item.text)
  return item
}

async function follow({ ways }: Problem): Promise<void> {
  const [program, ...words] = ways[0]?.command?.split(' ') ?? []
  assert.equal(program, 'matriarchctl')
  const { code, stderr } = await ctl(cluster, [...words, '--force'])
  assert.equal(code, 0, stderr)
}

/** Declares a test of one cause. The function breaks the stream, reads `status` and follows its advice, after which all must be well. */
function cause(title: string, tell: () => Promise<void>): void {
  const repaired = async (): Promise<void> => {
    await tell()
    await cluster.healthy(LIMIT_MS)
    await until('status lists no fault', 2 * LIMIT_MS, async () => {
      const faults = (await problems()).filter(({ severity }) => severity !== 'note')
      if (faults.length > 0) throw new Error(JSON.stringify(faults.map(({ text }) => text)))
      return true
    })
  }
  story(
    `status quotes PostgreSQL's error, and its first advice repairs ${title}`,
    () => cluster,
    repaired,
    5 * LIMIT_MS,
  )
}

cause('a missing rule in pg_hba.conf', async () => {
  const pg_hba = (section(primary)['pg_hba'] as string[]).filter((line) => !line.includes('replication'))
  const repair = rewrite(primary, { pg_hba })
  const error = /FATAL: .*could not connect to the primary server.*no pg_hba.conf entry/
  await firstItem(error, /^Add a replication rule/, () => endStream(collected)).finally(repair)
})

cause('an expired certificate', async () => {
  const place = (name: string, text: string): string => {
    const path = join(cluster.folder, name)
    writeFileSync(path, text, { mode: 0o600 })
    giveTo(serverUser(), path)
    return path
  }
  const presents = ({ cert, key }: Certificate): unknown => {
    const files = { ssl_cert_file: place('server.crt', cert), ssl_key_file: place('server.key', key) }
    return rewrite(primary, { parameters: { ...(section(primary)['parameters'] as object), ssl: 'on', ...files } })
  }
  const extensions = 'subjectAltName=IP:127.0.0.1'
  presents(authority.signed('expired', { days: -1, extensions }))
  const undo = logsInWith(piped, { sslmode: 'verify-ca', sslrootcert: place('ca.crt', authority.own.cert) })
  await firstItem(/expired|certificate verify failed/, /Renew/)
  await until('the standby quotes its error', LIMIT_MS, async () =>
    (await problems()).some(
      ({ member, text }) => member === piped.name && /FATAL: .*certificate verify failed/.test(text),
    ),
  )
  presents(authority.signed('renewed', { days: 365, extensions }))
  await cluster.healthy(LIMIT_MS)
  undo()
  const {
    ssl: _on,
    ssl_cert_file: _cert,
    ssl_key_file: _key,
    ...parameters
  } = section(primary)['parameters'] as ConfigDocument
  rewrite(primary, { parameters })
})

cause('a WAL receiver whose library does not fit the running server', async () => {
  const root = join(cluster.folder, 'earlier')
  const folders = "SELECT setting FROM pg_config WHERE name IN ('BINDIR', 'PKGLIBDIR', 'SHAREDIR') ORDER BY name"
  const [bin = '', lib = '', share = ''] = (await primary.sql(folders)).map((row) => String(row['setting']))
  for (const path of [share, ...[bin, lib].flatMap((one) => readdirSync(one).map((name) => join(one, name)))]) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    if (path === join(bin, 'postgres')) copyFileSync(path, join(root, path))
    else symlinkSync(path, join(root, path))
  }
  const link = join(cluster.folder, 'bin')
  symlinkSync(join(root, bin), link)
  await piped.stop(LIMIT_MS)
  rewrite(piped, { bin_dir: link })
  await piped.start()
  await cluster.healthy(LIMIT_MS)
  // As after an update of the package, only a new postmaster finds a library that fits.
  rmSync(join(root, lib, 'libpqwalreceiver.so'))
  writeFileSync(join(root, lib, 'libpqwalreceiver.so'), 'not for this server')
  symlinkSync(bin, `${link}.new`)
  renameSync(`${link}.new`, link)
  await endStream(piped)
  await follow(await firstItem(/FATAL: could not load library .*libpqwalreceiver/, /Restart this standby/))
})

cause('a slot that another client uses', async () => {
  const [pid] = await piped.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'")
  const folder = join(cluster.folder, 'received')
  mkdirSync(folder)
  chmodSync(folder, 0o777)
  // The startup process would start a new WAL receiver at once.
  process.kill(Number(pid?.['pid']), 'SIGSTOP')
  await endStream(piped)
  const args = [
    '-h',
    '127.0.0.1',
    '-p',
    String(primary.pgPort),
    '-U',
    REPLICATION.username,
    '-S',
    piped.name,
    '-D',
    folder,
  ]
  const env = { PGPASSWORD: REPLICATION.password }
  const client = spawn(join(cluster.programs.postgresBin, 'pg_receivewal'), args, { env, stdio: 'ignore' })
  cluster.ended.addEventListener('abort', () => client.kill('SIGKILL'))
  const taken = "SELECT FROM pg_stat_replication WHERE application_name = 'pg_receivewal' AND state = 'streaming'"
  await until('the client has the slot', LIMIT_MS, async () => (await primary.sql(taken)).length === 1)
  process.kill(Number(pid?.['pid']), 'SIGCONT')
  await firstItem(/FATAL: could not start WAL streaming.*is active for PID/, /Stop that client/)
  client.kill('SIGKILL')
})

cause('a primary without a free WAL sender', async () => {
  await collected.stop(LIMIT_MS)
  const clients: pg.Client[] = []
  await until('all WAL senders are taken', LIMIT_MS, async () => {
    const { username: user, password } = REPLICATION
    const client = new pg.Client({ ...primary.server, user, password, replication: 'true' } as pg.ClientConfig)
    client.on('error', () => {})
    await client.connect()
    return clients.push(client) === 3
  })
  await collected.start()
  await firstItem(
    /FATAL: .*could not connect to the primary server.*max_wal_senders/,
    /^End unused replication connections/,
  )
  await Promise.all(clients.map((client) => client.end()))
})

cause('a replica that has missed a switchover, and whose WAL is gone', async () => {
  await collected.stop(LIMIT_MS)
  await recycleWal(primary)
  assert.equal((await ctl(cluster, ['switchover', '--candidate', piped.name, '--force'])).code, 0)
  await recycleWal(await cluster.healthy(LIMIT_MS))
  await collected.start()
  await firstItem(/FATAL: could not receive data from WAL stream.*has already been removed/, /^Wait for its agent/)
  const item = await firstItem(/has already been removed.*It is behind, on an earlier timeline\./, /reinitialize it/)
  assert.doesNotMatch(item.text + item.todo, /real data/)
  await follow(item)
})
