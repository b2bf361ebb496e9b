// What goes on in a cluster with the load `mixed`, before and during an event.
import { type End, endAll, repeat } from '../test/chaos/gray-faults.ts'
import type { World } from '../test/chaos/world.ts'
import type { Member } from '../test/harness/member.ts'
import { Session } from '../test/harness/sql.ts'
import { sleep } from '../test/harness/wait.ts'
import { Rng } from '../test/simulation/engine/random.ts'
import { pgbench } from './load.ts'

const PACKET_LOSS = 0.02
const CONNECT_LIMIT_MS = 3000
const RETRY_MS = 500
const QUERY_EVERY_MS = 250

const SHORT_QUERY = 'SELECT sum(abalance) FROM pgbench_accounts WHERE aid < 5000'
/** This transaction stays open on a standby and keeps its table lock, which blocks the replay of `EXCLUSIVE_LOCK`. */
const OPEN_REPORT = 'BEGIN; SELECT count(*) FROM contested'
const EXCLUSIVE_LOCK = 'BEGIN; LOCK TABLE contested; COMMIT'

/** Starts a random mix of load, standby queries and packet loss. The number of the run is the seed, so all agents get the same mixes. */
export async function startMix(world: World, primary: Member, run: number): Promise<End> {
  const rng = new Rng('mix').fork(String(run))
  const queries = rng.pick(['none', 'short', 'conflicting'] as const)
  const standbys = world.cluster.members.filter((member) => member !== primary)
  const ends: End[] = []
  if (rng.chance(1 / 2)) {
    const load = pgbench(primary, '-n -N -M prepared -c 4 -R 200 -T 3600'.split(' '))
    // pgbench fails when it loses its server.
    load.catch(() => {})
    ends.push(() => void load.child.kill('SIGKILL'))
  }
  if (rng.chance(1 / 3)) ends.push(await losePackets(world))
  if (queries === 'short') ends.push(...standbys.map((standby) => keepAsking(standby, 'SELECT 1', SHORT_QUERY)))
  if (queries === 'conflicting') {
    ends.push(...standbys.map((standby) => keepAsking(standby, OPEN_REPORT, 'SELECT pg_sleep(0.2)')))
    ends.push(keepAsking(primary, 'SELECT 1', EXCLUSIVE_LOCK))
  }
  return endAll(...ends)
}

/** A session that repeats a statement, and connects again when the server ends it. */
function keepAsking({ server }: Member, first: string, repeated: string): End {
  let session: Session | null = null
  const over = new AbortController()
  const ask = async (): Promise<void> => {
    session = await Session.open(server, CONNECT_LIMIT_MS)
    for (let sql = first; !over.signal.aborted; sql = repeated)
      await session.query(sql).then(() => sleep(QUERY_EVERY_MS))
  }
  const close = (): void => session?.destroy()
  const end = repeat(RETRY_MS, () => ask().then(close, close))
  return () => {
    over.abort()
    close()
    // An attempt to connect to the lost host ends by itself.
    void end()
  }
}

function losePackets({ names, stores, network }: World): Promise<End> {
  const hosts = [...names, ...stores.map(({ name }) => name)]
  const drops = hosts.flatMap((from) => hosts.map((to) => ({ from, to, share: PACKET_LOSS })))
  return network.drop(drops.filter(({ from, to }) => from !== to))
}
