import assert from 'node:assert/strict'
import { readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { TestMember } from '../../../test/support/member.ts'
import { Herd, until } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { budgetOf } from '../../ports/clock.ts'
import { systemClock } from '../../system/clock.ts'

const never = new AbortController().signal
const herd = new Herd()
let member: TestMember

before(async () => {
  await leaveRoot()
  member = await herd.primary('node-1', {
    parameters: { dynamic_shared_memory_type: 'mmap', autovacuum: 'off' },
    postgresql: { useUnixSocket: false },
  })
})
after(() => herd.removeAll())

/**
 * Repeats the login probe until its result matches `expected`. The result is `passed`, or the kind of fault and the error, as in `files: FATAL: …`.
 */
function logsIn(expected: RegExp): Promise<void> {
  const holds = async (): Promise<boolean> => {
    member.probes.testLogin()
    const login = member.probes.read()?.login
    return expected.test(login ? `${login.fault}: ${login.error}` : 'passed')
  }
  return until(holds, `a login ends with ${expected}`, 30_000)
}

/** Runs a statement in the agent's open session, so that it needs no new login. */
async function run(sql: string): Promise<void> {
  assert.equal((await member.sql.query(sql, [], never)).kind, 'rows')
}

test("the agent's own logins and transactions do not count as client activity, and those of a client do", async () => {
  const signs = async (): Promise<readonly unknown[]> => {
    member.sql.forgetObservation()
    const seen = await member.sql.observe(never)
    assert.ok(seen.kind === 'observed')
    return [seen.observation.activity?.clientMark, seen.observation.activity?.endedXids]
  }
  const before = await signs()
  await member.sql.testLogin()
  assert.deepEqual(await signs(), before, 'after a login')
  await member.sql.nudgeWal(never)
  assert.deepEqual(await signs(), before, 'after a transaction')

  const client = member.sql.connector.connection(member.sql.superuserKeywords)
  for (const sql of ['BEGIN', 'SELECT txid_current()'])
    await client.query(sql, [], budgetOf(systemClock, 30_000, never))
  await member.sql.nudgeWal(never)
  assert.equal((await signs())[1], before[1], 'after a transaction that overtakes an open one')
  await client.query('COMMIT', [], budgetOf(systemClock, 30_000, never))
  client.close()
  const [mark, endedXids] = await signs()
  assert.notEqual(endedXids, before[1])
  if (member.sql.serverVersion >= 150000) assert.notEqual(mark, before[0])
})

test("a login that fails for a changed password or a missing library is reported as cannot_log_in, and is not blamed on the server's files or memory", async () => {
  const { password } = member.config().postgresql.superuser
  for (const [fault, cure, error] of [
    ["PASSWORD 'another'", `PASSWORD '${password}'`, /^other: FATAL: password authentication failed/],
    ["SET session_preload_libraries = 'absent'", 'RESET ALL', /^other: FATAL: could not access file "absent"/],
  ] as const) {
    await run(`ALTER ROLE postgres ${fault}`)
    await logsIn(error)
    assert.equal(member.problems.list[0]?.code, 'cannot_log_in')
    await run(`ALTER ROLE postgres ${cure}`)
    await logsIn(/^passed$/)
    assert.deepEqual(member.problems.list, [])
  }
})

test("a login that fails because files of the data directory are missing is blamed on the server's files", async () => {
  for (const path of ['base', 'global/pg_filenode.map'].map((name) => join(member.dataDir, name))) {
    await rename(path, `${path}.away`)
    await logsIn(/^files: FATAL: /)
    await rename(`${path}.away`, path)
    await logsIn(/^passed$/)
  }
})

test("from PostgreSQL 15 on, a login fails once the dynamic shared memory segments are removed, and that is blamed on the server's shared memory", async () => {
  const needsSegment = Number(await member.ask('SHOW server_version_num')) >= 150000
  const segments = join(member.dataDir, 'pg_dynshmem')
  for (const name of await readdir(segments)) await rm(join(segments, name))
  if (needsSegment) await logsIn(/^shared memory: FATAL: could not open shared memory segment/)
  else assert.equal(await member.sql.checkpoint(never), 'done', 'it takes a new session')
})
