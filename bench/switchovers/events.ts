import type { Cluster } from '../../test/harness/cluster.ts'
import type { Member } from '../../test/harness/member.ts'
import type { Pooler } from '../../test/harness/pooler.ts'
import { Session } from '../../test/harness/sql.ts'
import { sleep, until } from '../../test/harness/wait.ts'

/**
 * What happens to the primary, or to the router beside the pooler. `kill`: its server is killed; `lose`: the whole host is;
 * `freeze`: nothing on the host runs any more, and its connections stay open; `router`: a switchover in which the router is
 * killed, each time at another moment.
 */
export const EVENTS = ['switchover', 'restart', 'kill', 'lose', 'freeze', 'router'] as const
export type Event = (typeof EVENTS)[number]

export function isEvent(text: string): text is Event {
  return (EVENTS as readonly string[]).includes(text)
}

export interface Place {
  readonly cluster: Cluster
  readonly pooler: Pooler
  readonly leader: Member
  readonly limitMs: number
  /** The sequence number of this event among those of its kind. */
  readonly round: number
}

const LOOK_MS = 5
/** The restart delay of the package's systemd unit. */
const ROUTER_RESTART_MS = 1000
/** Each round kills the router this much later in the switchover than the round before. */
const STEP_MS = 60
const STEPS = 20

export interface Happened {
  /** When a server took writes again, on the clock of `performance`, or `null` for a planned event. */
  readonly writableAt: number | null
  /** Brings back everything that the event has stopped. */
  readonly mend: () => Promise<void>
}

const PLANNED: Happened = { writableAt: null, mend: () => Promise.resolve() }

export async function happen(event: Event, place: Place): Promise<Happened> {
  const { cluster, leader, pooler, round } = place
  const others = cluster.members.filter((member) => member !== leader)
  switch (event) {
    case 'switchover':
      await ask(place, '/switchover', { leader: leader.name })
      return PLANNED
    case 'restart':
      await ask(place, '/restart', {})
      return PLANNED
    case 'router': {
      const moved = ask(place, '/switchover', { leader: leader.name })
      await sleep((round % STEPS) * STEP_MS)
      pooler.router?.signal('SIGKILL')
      await sleep(ROUTER_RESTART_MS)
      const known = pooler.routerLog().length
      await pooler.startRouter()
      await moved
      // Without this wait the next event would begin before the router is ready.
      const isThere = (): boolean => pooler.routerLog().slice(known).includes('clients go ')
      return { ...PLANNED, mend: () => until('the router leads clients', place.limitMs, isThere).then(() => undefined) }
    }
    case 'kill':
      leader.killPostmaster()
      return { ...PLANNED, writableAt: await writable(cluster.members, place) }
    case 'lose':
      await leader.killHost()
      return { writableAt: await writable(others, place), mend: () => leader.start() }
    case 'freeze':
      leader.freezeHost()
      return {
        writableAt: await writable(others, place),
        mend: async () => {
          await leader.killHost()
          await leader.start()
        },
      }
  }
}

async function ask({ leader, limitMs }: Place, path: string, body: unknown): Promise<void> {
  const answer = await leader.rest('POST', path, body, limitMs)
  if (answer?.status !== 200) throw new Error(`${path}: ${answer?.status} ${answer?.text}`)
}

/** Polls these members until one accepts writes. @returns the time at which it did */
function writable(members: readonly Member[], { limitMs }: Place): Promise<number> {
  const end = performance.now() + limitMs
  return Promise.any(
    members.map(async ({ server }) => {
      let session: Session | null = null
      while (performance.now() < end) {
        try {
          session ??= await Session.open(server, limitMs)
          const [row] = await session.query('SELECT pg_is_in_recovery() AS standby', [], limitMs)
          if (row?.['standby'] === false) return performance.now()
        } catch {
          session = null
        }
        await sleep(LOOK_MS)
      }
      throw new Error('nobody took over')
    }),
  )
}
