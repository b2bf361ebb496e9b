// Puts a healthy cluster into an ordinary state, and says what the manual lets its members do in it.
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { sleep, until } from '../../harness/wait.ts'
import type { Clients } from '../clients.ts'
import { type End, endAll } from '../gray-faults.ts'
import type { Restriction } from '../history.ts'
import type { World } from '../world.ts'
import type { StateName } from './schedule.ts'

export interface Cast {
  readonly world: World
  readonly clients: Pick<Clients, 'streams' | 'now'>
  readonly leader: Member
  /** The standby that the state is about. */
  readonly spare: Member
  /** Another standby. */
  readonly other: Member
}

interface State {
  /** The agent of the spare does not run, so the spare neither leads, confirms commits nor votes in Raft. */
  readonly isAbsent?: true
  /** The primary stops counting on the spare, which shows that the state is in force. */
  readonly leavesQuorum?: true
  readonly restriction?: (cast: Cast) => Restriction
  readonly begin: (cast: Cast) => Promise<End>
}

const LIMIT_MS = 90_000
const LOOK_EVERY_MS = 500
/** An agent applies a reloaded file in the cycle that the signal sets off. */
const RELOAD_MS = 2000
/** A new copy is throttled to take about this long. */
const COPY_SECONDS = 40

const onSpare = (changes: ConfigDocument) => (cast: Cast) => reconfigure(cast.spare, changes)
const cannot =
  (...what: Restriction['cannot']) =>
  ({ spare }: Cast): Restriction => ({ member: spare.name, cannot: what })

export const STATES: Readonly<Record<StateName, State>> = {
  whole: { begin: async () => () => {} },
  'a member is off': { isAbsent: true, leavesQuorum: true, begin: shutDown },
  'an agent is off': {
    isAbsent: true,
    leavesQuorum: true,
    async begin({ spare }) {
      spare.signalAgent('SIGKILL')
      await spare.agentEnd()
      return () => spare.start()
    },
  },
  'a member takes a new copy': { leavesQuorum: true, restriction: cannot('lead', 'confirm'), begin: copySlowly },
  'a delayed replica': {
    leavesQuorum: true,
    restriction: cannot('lead', 'confirm'),
    begin: ({ spare }) =>
      reconfigure(spare, {
        tags: { nofailover: true, nosync: true, noloadbalance: true },
        postgresql: { ...postgresqlOf(spare), recovery_conf: { recovery_min_apply_delay: '1h' } },
      }),
  },
  'a cascade': {
    leavesQuorum: true,
    restriction: ({ spare, other }) => ({ member: spare.name, cannot: [], upstream: other.name }),
    begin: ({ spare, other }) => reconfigure(spare, { tags: { replicatefrom: other.name } }),
  },
  nofailover: { leavesQuorum: true, restriction: cannot('lead'), begin: onSpare({ tags: { nofailover: true } }) },
  nosync: { leavesQuorum: true, restriction: cannot('confirm'), begin: onSpare({ tags: { nosync: true } }) },
  'nosync on the leader': {
    restriction: ({ leader }) => ({ member: leader.name, cannot: ['confirm'] }),
    begin: ({ leader }) => reconfigure(leader, { tags: { nosync: true } }),
  },
  'noloadbalance and clonefrom': { begin: onSpare({ tags: { noloadbalance: true, clonefrom: true } }) },
  failover_priority: { begin: onSpare({ tags: { failover_priority: 2 } }) },
  sync_priority: { begin: onSpare({ tags: { sync_priority: 2 } }) },
  'two sites': {
    async begin({ world, leader, spare }) {
      const siteOf = (member: Member): string => (member === leader || member === spare ? 'east' : 'west')
      return endAll(...(await Promise.all(world.cluster.members.map((one) => reconfigure(one, { site: siteOf(one) })))))
    },
  },
  'a required watchdog is missing': {
    restriction: cannot('lead'),
    begin: ({ spare }) => reconfigure(spare, { watchdog: { mode: 'required', device: `${spare.folder}/no-watchdog` } }),
  },
  failsafe_mode: { begin: ({ world }) => setDynamic(world, { failsafe_mode: true }) },
  'primary_start_timeout 0': { begin: ({ world }) => setDynamic(world, { primary_start_timeout: 0 }) },
  "the timeouts of Patroni's examples": {
    begin: ({ world }) => setDynamic(world, { primary_start_timeout: 300, primary_stop_timeout: 0 }),
  },
}

/** Waits until the primary counts on exactly the standbys that the state leaves it. */
export async function awaitState(name: StateName, { world, clients, spare }: Cast): Promise<void> {
  const standbys = world.names.length - (STATES[name].leavesQuorum ? 2 : 1)
  const since = clients.now()
  await until(`the state "${name}" is in force`, LIMIT_MS, () => {
    const stream = clients.streams.at(-1)
    if (!stream || stream.at < since || stream.replicas.length !== standbys) return false
    return stream.replicas.includes(spare.name) !== (STATES[name].leavesQuorum === true)
  })
}

async function shutDown({ world, spare }: Cast): Promise<End> {
  await spare.stop(LIMIT_MS)
  const plugIn = await world.network.unplug(spare.name)
  return async () => {
    await plugIn()
    await spare.start()
  }
}

async function copySlowly({ leader, spare }: Cast): Promise<End> {
  const [size] = await leader.sql('SELECT (sum(pg_database_size(oid)) / 1024)::int AS kb FROM pg_database')
  const basebackup = { checkpoint: 'fast', 'max-rate': `${Math.ceil(Number(size?.['kb']) / COPY_SECONDS)}k` }
  const end = await reconfigure(spare, { postgresql: { ...postgresqlOf(spare), basebackup } })
  const answer = await spare.rest('POST', '/reinitialize', {}, LIMIT_MS)
  if (answer?.status !== 200) throw new Error(`reinit of ${spare.name}: ${answer?.text ?? 'no answer'}`)
  return end
}

function postgresqlOf({ config }: Member): ConfigDocument {
  return config['postgresql'] as ConfigDocument
}

/** Replaces these sections of a member's file. */
async function reconfigure(member: Member, changes: ConfigDocument): Promise<End> {
  const before = { ...member.config }
  Object.assign(member.config, changes)
  await reload(member)
  return () => {
    for (const key of Object.keys(changes)) delete member.config[key]
    Object.assign(member.config, before)
    return reload(member)
  }
}

async function reload(member: Member): Promise<void> {
  member.writeConfig()
  // SIGHUP would end an agent that has only just been started.
  await until(`the agent of ${member.name} answers`, LIMIT_MS, () => member.rest('GET', '/patroni'))
  member.signalAgent('SIGHUP')
  await sleep(RELOAD_MS)
}

/** Sets dynamic settings that the quick start leaves at their defaults. */
async function setDynamic(world: World, settings: ConfigDocument): Promise<End> {
  const patch = async (values: ConfigDocument): Promise<void> => {
    await until(`the DCS takes ${JSON.stringify(values)}`, 2 * LIMIT_MS, async () => {
      await sleep(LOOK_EVERY_MS)
      return (await (await world.cluster.leader())?.rest('PATCH', '/config', values))?.status === 200
    })
  }
  await patch(settings)
  await sleep(RELOAD_MS)
  return () => patch(Object.fromEntries(Object.keys(settings).map((key) => [key, null])))
}
