import { printFailoverRequest } from '../../../src/cluster/keys/failover-request.ts'
import { failsafeMembers, KEYS, viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { type JsonObject, printJson } from '../../../src/cluster/text/json.ts'
import { reinitialize } from '../../../src/ha/requests/reinitialize.ts'
import { beginRestart } from '../../../src/ha/requests/restart.ts'
import type { Host } from '../world/host.ts'
import { openRemoteCopy, REMOTE } from '../world/remote.ts'
import type { World } from '../world/world.ts'
import { type Fault, primaryOf, victim } from './fault.ts'

/** Runs something in an agent's process as its REST server would. */
function inAgent(host: Host, run: () => Promise<unknown>): void {
  host.agent?.process.deliver(() => void run())
}

export function requestSwitchover(world: World, from: Host, to: Host | null): void {
  // With sites, a switchover without a candidate goes to another site.
  const { sites = {} } = world.options
  const site = to ? undefined : Object.values(sites).find((one) => one !== sites[from.name])
  world.trace.add(from.name, `!!! switchover to ${to?.name ?? site ?? 'anybody'}`)
  const request = { leader: from.name, candidate: to?.name ?? null, scheduledAt: null, ...(site ? { site } : {}) }
  world.store.tree.put(KEYS.failover, printJson(printFailoverRequest(request)), null, null)
  from.agent?.wake()
}

/** These standbys receive no WAL, but their agents still reach every member. @returns a function that ends the cut */
export function cutReplication(world: World, standbys: readonly Host[]): () => void {
  const servers = standbys.flatMap(({ server }) => (server.postmaster?.receiver.link ? [server.postmaster] : []))
  for (const { receiver, server } of servers) {
    world.trace.add(server.host, '!!! replication cut')
    receiver.stop()
  }
  return () => {
    for (const one of servers)
      if (['starting', 'ready'].includes(one.phase) && one.inRecovery && !one.isPromoting) one.receiver.start()
  }
}

export const switchover: Fault = ({ world, rng }) => {
  const from = primaryOf(world)
  if (!from) return undefined
  const { sync } = viewFromKeys(world.store.tree.keys)
  const others = [...world.hosts.values()].filter(
    (host) => host !== from && (sync.leader === null || sync.voters.includes(host.name)),
  )
  // If the leader is gone before it could refuse, the named candidate gets the lock however much it lags.
  if (!world.isSynchronous) world.handsIn(['unbounded loss'])
  requestSwitchover(world, from, others.length > 0 && rng.chance(0.6) ? rng.pick(others) : null)
  return cutReplication(
    world,
    others.filter(() => rng.chance(0.3)),
  )
}

/**
 * An operator requests a failover to a random member. This happens only in asynchronous mode, because in the other modes it would knowingly lose the
 * commits that the candidate lacks. If the DCS key `failsafe` does not list the candidate, its agent warns that a primary may still run. The operator
 * then requests the failover only if there is no primary.
 */
export const manualFailover: Fault = ({ world, rng }) => {
  if (world.isSynchronous) return undefined
  const to = rng.pick([...world.hosts.values()])
  const asked = failsafeMembers(viewFromKeys(world.store.tree.keys))
  if (asked === null || to.name in asked || !primaryOf(world)) orderFailover(world, to)
  return undefined
}

/** Requests a manual failover to this host. Commits that it lacks are lost, at the operator's risk. */
export function orderFailover(world: World, to: Host, more: { oldPrimaryIsDown?: true } = {}): void {
  world.trace.add(to.name, '!!! a failover to it is ordered')
  world.handsIn(['lost rows'])
  const request = { leader: null, candidate: to.name, scheduledAt: null, ...more }
  world.store.tree.put(KEYS.failover, printJson(printFailoverRequest(request)), null, null)
  primaryOf(world)?.agent?.wake()
}

export const restart: Fault = (scene) => {
  requestRestart(scene.world, victim(scene))
  return undefined
}

export function requestRestart(world: World, host: Host): void {
  const { agent } = host
  if (!agent) return
  world.trace.add(host.name, '!!! restart requested')
  inAgent(host, () =>
    agent.ha.mutex.run(() => {
      beginRestart(agent.ha, null)
      return Promise.resolve()
    }),
  )
}

export const reinitialized: Fault = (scene) => {
  const host = victim(scene)
  const { agent } = host
  if (!agent) return undefined
  scene.world.trace.add(host.name, '!!! reinitialize requested')
  const request = { force: scene.rng.chance(0.5), fromLeader: scene.rng.chance(0.5) }
  inAgent(host, () => reinitialize(agent.ha, request, new AbortController().signal))
  return undefined
}

/** In a paused cluster the operator is responsible for safety. */
export const paused: Fault = ({ world }) => {
  world.trace.add('store', '!!! paused')
  setPause(world, true)
  return () => {
    world.trace.add('store', '!!! resumed')
    setPause(world, false)
  }
}

/**
 * The operator resumes the cluster in the end. That is also needed if a restored DCS has brought the pause back, or if the DCS was wiped
 * before the members had read the end of the pause, which then stays in force for them.
 */
export function endPause(world: World): void {
  const { config } = viewFromKeys(world.store.tree.keys)
  const inForce = config ? [config.document] : [...world.hosts.values()].map((host) => host.dynamicConfig)
  if (inForce.some((document) => document?.['pause'] === true)) setPause(world, false)
}

export function setPause(world: World, on: boolean): void {
  world.handsIn(['two writers', 'lost rows', 'timeline twice'])
  writePause(world, on)
}

/** Pauses or resumes the cluster without suspending any invariant. */
export function writePause(world: World, on: boolean): void {
  const { config } = viewFromKeys(world.store.tree.keys)
  const remembered = [...world.hosts.values()].find((host) => host.dynamicConfig)?.dynamicConfig
  const { pause: _, ...rest } = config?.document ?? remembered ?? world.options.dynamicConfig
  writeConfig(world, on ? { ...rest, pause: true } : rest)
}

function writeConfig(world: World, document: JsonObject): void {
  world.store.tree.put(KEYS.config, printJson(document), null, null)
}

/** Another site becomes the primary site, and this cluster replicates from it. That needs pg_rewind, for which there is no substitute. */
export const becomesStandbyCluster: Fault = ({ world }) => {
  const source = primaryOf(world)
  const { config } = viewFromKeys(world.store.tree.keys)
  if (world.remote || !source?.server.files || !source.server.canRewind || !config?.valid) return undefined
  world.trace.add('store', '!!! another site took over, this is a standby cluster now')
  world.handsIn(['two writers', 'lost rows', 'timeline twice', 'mixed histories'])
  world.remote = openRemoteCopy(world.around, source.server.files)
  writeConfig(world, { ...config.document, standby_cluster: { host: REMOTE, port: 5432 } })
  return undefined
}

export const restartScheduled: Fault = (scene) => {
  const host = victim(scene)
  const { agent } = host
  if (!agent || agent.ha.memory.scheduledRestart) return undefined
  scene.world.trace.add(host.name, '!!! restart scheduled')
  agent.ha.memory.scheduledRestart = {
    at: new Date(host.clock.wallMs() + scene.rng.between(0, 30_000)).toISOString(),
    request: {},
    role: null,
    postgresVersion: null,
    restartPending: false,
    timeoutMs: null,
    postmasterStartTime: host.server.postmaster?.startTime ?? null,
  }
  return undefined
}

export const FOREIGN_IDENTIFIER = '7999999999999999999'

/** An operator writes the identifier of another cluster into the DCS, and later takes it back. */
export const systemIdentifierOverwritten: Fault = ({ world }) => {
  const { tree } = world.store
  const before = tree.keys.get(KEYS.initialize)
  if (!before || before.text === FOREIGN_IDENTIFIER) return undefined
  world.trace.add('store', '!!! another system identifier')
  world.handsIn(['lost rows'])
  tree.put(KEYS.initialize, FOREIGN_IDENTIFIER, null, null)
  return () => {
    world.trace.add('store', '!!! the system identifier is back')
    tree.put(KEYS.initialize, before.text, null, null)
  }
}

/**
 * The remote site is lost, and an operator promotes the standby cluster. That does not happen while every copy is being rewound from that
 * site, because then all data would be lost and only a backup would be left.
 */
export const standbyClusterPromoted: Fault = ({ world }) => {
  const { remote } = world
  const { config } = viewFromKeys(world.store.tree.keys)
  if (!remote || !config?.valid) return undefined
  if (![...world.hosts.values()].some(({ server }) => server.postmaster?.phase === 'ready')) return undefined
  world.trace.add('store', '!!! the remote primary is lost, the standby cluster becomes a cluster of its own')
  world.handsIn(['lost rows'])
  remote.kill()
  world.remote = null
  const { standby_cluster: _, ...rest } = config.document
  writeConfig(world, rest)
  return undefined
}

export const bulkLoad: Fault = ({ world, rng }) => {
  const primary = primaryOf(world)
  if (world.remote) world.writer.write(world.remote, rng.int(1e5, 3e7))
  else if (primary) world.writer.write(primary.server, rng.int(1e5, 3e7))
  return undefined
}

export const wallClockSet: Fault = (scene) => {
  const host = victim(scene)
  const offset = scene.rng.pick([-300_000, -3_600_000, 300_000, 86_400_000])
  scene.world.trace.add(host.name, `!!! wall clock set by ${offset} ms`)
  host.clock.wallOffsetMs += offset
  return undefined
}
