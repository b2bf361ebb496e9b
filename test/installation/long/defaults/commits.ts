// What a cluster does with its commits without asking: they wait for a standby, and no loss of the primary loses one.
import assert from 'node:assert/strict'
import { CREATE_LEDGER, READ_LEDGER, writeThrough } from '../../../harness/local-clients.ts'
import { patiently } from '../quick-hosts.ts'
import type { Running, Server } from './running.ts'

const CLIENT = 'host=127.0.0.1 dbname=postgres user=writer password=of-the-writer'
const PARTITION = ['INPUT ! -i lo -j DROP', 'OUTPUT ! -o lo -j DROP']

const sql = async ({ owner }: Pick<Server, 'owner'>, text: string): Promise<string> =>
  (await owner(`timeout 30 psql -XAtq -d postgres <<'SQL'\n${text}\nSQL`)).trim()

function oneOf<T>(what: string, servers: readonly T[], holds: (server: T) => Promise<boolean>): Promise<T> {
  return patiently(what, async () => {
    for (const one of servers) if (await holds(one)) return one
    return null
  })
}

async function settings({ owner }: Pick<Server, 'owner'>): Promise<string> {
  return `\n${await owner('matriarchctl show-config')}`
}

/** Waits until all standbys vote, and a new session cannot cancel its wait for them. @returns the primary */
function protectedPrimary<T extends Pick<Server, 'owner'>>(servers: readonly T[], standbys: number): Promise<T> {
  const voters = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum' AND state = 'streaming'"
  return oneOf('commits wait for a quorum', servers, async (one) => {
    if ((await sql(one, voters)) !== String(standbys)) return false
    const listed = (await one.owner('matriarchctl list')).match(/Quorum Standby/g)?.length
    return listed === standbys && /matriarch_commit_wait/.test(await sql(one, 'SHOW session_preload_libraries'))
  })
}

export async function commitsWaitForAQuorum(running: Running): Promise<void> {
  const { size, isDeclared = false, isFast = false } = running
  await protectedPrimary([running], size - 1)
  const isStrict = isDeclared && size > 2
  await patiently(`strict mode is ${isStrict}`, async () => {
    return (await settings(running)).includes('\nsynchronous_mode_strict: true') === isStrict
  })
  assert.equal((await settings(running)).includes('\nfast_failover: true'), isFast)
}

/** Changes nothing about commits. It shortens the failover, and lets a former primary return that cannot be rewound. */
async function hasten(primary: Server): Promise<void> {
  const changes = 'ttl=20 loop_wait=2 retry_timeout=5 postgresql.remove_data_directory_on_diverged_timelines=true'
  const output = await primary.owner(`matriarchctl edit-config --force ${changes.replaceAll(/\S+/g, '-s $&')}`)
  assert.match(output, /Configuration changed|Not changed/)
}

async function losesNothing(
  { servers, isFast }: Running,
  fault: (primary: Server) => Promise<unknown>,
): Promise<Server> {
  const primary = await protectedPrimary(servers, servers.length - 1)
  if (isFast)
    await oneOf('fast failover is active', [primary], async ({ owner }) =>
      /fast\s+failover\s+is\s+active/.test(await owner('matriarchctl status')),
    )
  else await hasten(primary)
  await sql(
    primary,
    `CREATE ROLE writer LOGIN PASSWORD 'of-the-writer'; ${CREATE_LEDGER}; GRANT pg_write_all_data TO writer`,
  )
  const others = servers.filter((one) => one !== primary)
  const successor = (): Promise<Server> =>
    oneOf(
      'another member is the primary',
      others,
      async (one) => (await sql(one, 'SELECT pg_is_in_recovery()')) === 'f',
    )
  const acknowledged = await writeThrough(primary.inNetwork, CLIENT, async () => {
    await filter(primary, '-A')
    await fault(primary)
    await successor()
  })
  const found = new Set((await sql(await successor(), READ_LEDGER)).split('\n'))
  const lost = acknowledged.filter((id) => !found.has(id))
  assert.deepEqual(lost, [], `${lost.length} of ${acknowledged.length} acknowledged rows are lost: ${lost.join(' ')}`)
  return primary
}

async function filter({ inNetwork }: Server, action: '-A' | '-D'): Promise<void> {
  assert.equal(await inNetwork(PARTITION.map((rule) => `iptables -w ${action} ${rule}`).join('; ')), '')
}

export async function partitionLosesNothing(running: Running): Promise<void> {
  await filter(await losesNothing(running, () => Promise.resolve()), '-D')
}

/** The host does not return, so this is a cluster's last check. */
export async function powerCutLosesNothing(running: Running): Promise<void> {
  await losesNothing(running, (primary) => primary.cutPower())
}
