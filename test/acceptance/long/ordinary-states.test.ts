// Plays rows of the simulator's table of ordinary states on real servers, and expects the outcome that the simulator has for them.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { longestGap } from '../../harness/ledger.ts'
import type { Member } from '../../harness/member.ts'
import { processTree, signalAll } from '../../harness/processes.ts'
import { sleep, until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { Rng } from '../../simulation/engine/random.ts'
import { configOf, playRow } from '../../simulation/ordinary/play.ts'
import { KNOWN_ROWS, LAYOUTS, pairwiseRows, type Row, titleOf } from '../../simulation/ordinary/table.ts'
import { onSmallDisks, withoutLoopDevices } from '../../support/small-disks.ts'
import { withLogs } from '../../support/story.ts'

const LIMIT_MS = 90_000
/** With `ttl: 20`, an election that has not ended by now does not end. */
const NEVER_MS = 35_000

interface Scene {
  readonly cluster: Cluster
  readonly leader: Member
  readonly spare: Member
  readonly other: Member
  readonly freeze: (member: Member) => Promise<unknown>
}

async function reconfigure(member: Member, changes: object): Promise<void> {
  Object.assign(member.config, changes)
  member.writeConfig()
  member.signalAgent('SIGHUP')
}

async function expires({ cluster, spare }: Scene): Promise<void> {
  await until('its key expires', LIMIT_MS, async () => {
    const rows = await cluster.rows()
    return rows.length > 0 && rows.every(({ name }) => name !== spare.name)
  })
}

const tagged = (tags: object) => (scene: Scene) => reconfigure(scene.spare, { tags })
const unchanged = async () => {}

const STATES: Partial<Record<Row['state'], (scene: Scene) => Promise<unknown>>> = {
  whole: unchanged,
  failsafe_mode: unchanged,
  'primary_start_timeout 0': unchanged,
  "the timeouts of Patroni's examples": unchanged,
  'a member is off': (scene) => scene.spare.killHost().then(() => expires(scene)),
  'an agent is off': (scene) => {
    scene.spare.signalAgent('SIGKILL')
    return expires(scene)
  },
  'a cascade': ({ spare, other }) => reconfigure(spare, { tags: spare === other ? {} : { replicatefrom: other.name } }),
  nofailover: tagged({ nofailover: true }),
  nosync: tagged({ nosync: true }),
  'nosync on the leader': ({ leader }) => reconfigure(leader, { tags: { nosync: true } }),
  failover_priority: tagged({ failover_priority: 2 }),
  sync_priority: tagged({ sync_priority: 2 }),
  'two sites': ({ cluster, leader, spare }) =>
    Promise.all(
      cluster.members.map((one) => reconfigure(one, { site: one === leader || one === spare ? 'east' : 'west' })),
    ),
  'a required watchdog is missing': ({ spare }) =>
    reconfigure(spare, { watchdog: { mode: 'required', device: `${spare.folder}/no-watchdog` } }),
}

const command =
  (name: string, isNamed: boolean) =>
  async ({ cluster, leader, other }: Scene) => {
    await ctl(cluster, ['-c', leader.configFile, name, '--force', ...(isNamed ? ['--candidate', other.name] : [])])
    const successor = await cluster.writable(LIMIT_MS)
    if (isNamed && successor !== leader) assert.equal(successor.name, other.name)
  }

const EVENTS: Partial<Record<Row['event'], (scene: Scene) => Promise<unknown>>> = {
  'a lost host': ({ leader }) => leader.killHost(),
  async 'a pause of 3 s'({ leader }) {
    const pids = [leader.agentPid, leader.postmasterPid()].flatMap((pid) => (pid === null ? [] : processTree(pid)))
    signalAll(pids, 'SIGSTOP')
    await sleep(3000)
    signalAll(pids, 'SIGCONT')
    await sleep(3000)
  },
  'a hung disk': ({ cluster, leader, freeze }) =>
    freeze(leader).then(() => cluster.writable(60_000, { otherThan: leader })),
  'a switchover': command('switchover', false),
  'a switchover with a name': command('switchover', true),
  'a failover with a name': command('failover', true),
}

async function onCluster(row: Row, use: (cluster: Cluster, freeze: Scene['freeze']) => Promise<void>): Promise<void> {
  const dcs = configOf(row)
  if (row.event === 'a hung disk')
    return onSmallDisks({ dcs, parameters: { fsync: 'on' }, hasRaftLogs: true }, async (cluster, diskOf) => {
      const thaws: (() => Promise<unknown>)[] = []
      try {
        await use(cluster, async (member) => thaws.push(await diskOf(member).freeze()))
      } finally {
        await Promise.all(thaws.map((thaw) => thaw()))
      }
    })
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    store: row.layout.endsWith('Raft') ? 'raft' : 'etcd3',
    scope: 'ordinary',
    members: ['n1', 'n2', 'n3', 'n4', 'n5'].slice(0, LAYOUTS[row.layout].size),
    timing: { ttl: 20, loopWait: 5, retryTimeout: 5 },
    purpose: 'ordinary',
    dcs,
  })
  try {
    await cluster.bootstrap(LIMIT_MS)
    await use(cluster, () => assert.fail('this cluster has no disks of its own'))
  } catch (error) {
    throw withLogs(error, cluster)
  } finally {
    await cluster.destroy()
  }
}

function isPlayable({ state, event, layout, mode }: Row): boolean {
  if (!(state in STATES && event in EVENTS) || !/Raft|elsewhere/.test(layout)) return false
  // Which of two equal standbys is the synchronous one is a matter of chance, and it decides the outcome.
  if (mode.endsWith('synchronous') && mode !== 'asynchronous' && event.endsWith('with a name')) return false
  return event !== 'a hung disk' || layout === 'three members, Raft'
}

const playable = KNOWN_ROWS.filter(([row]) => isPlayable(row))
/** The first row of each event and outcome. */
const known = playable
  .filter(
    ([{ event }, outcome], at) => playable.findIndex((one) => one[0].event === event && one[1] === outcome) === at,
  )
  .map(([row]) => row)
const shuffled = new Rng('real rows').shuffle(pairwiseRows().filter(isPlayable))
/** No known row has this event. */
const drawn = [shuffled.find(({ event }) => event === 'a lost host') ?? assert.fail('no row has a lost host')]

for (const [kind, rows] of Object.entries({ known, drawn }))
  for (const row of rows)
    test(`${kind}: ${titleOf(row)}`, { skip: row.event === 'a hung disk' && withoutLoopDevices }, async (t) => {
      const { told, hasMoved, isUnbroken, commits } = await playRow(row)
      await onCluster(row, async (cluster, freeze) => {
        const leader = await cluster.healthy(LIMIT_MS)
        const [spare = assert.fail(), other = spare] = cluster.members.filter((one) => one !== leader)
        const scene = { cluster, leader, spare, other, freeze }
        const writer = await Writer.start(cluster, { everyMs: 50 })
        await STATES[row.state]?.(scene)
        await sleep(8000)
        const forecast = await until('status has a forecast', LIMIT_MS, async () => {
          const state = (await leader.rest('GET', '/dashboard/state'))?.json as
            | { forecasts?: { host: string; writes: string }[] }
            | undefined
          const writes = state?.forecasts?.find(({ host }) => host === leader.name)?.writes
          return (writes !== 'unknown' || told === 'unknown') && writes
        })
        const [postmaster, begunAt] = [leader.postmasterPid(), performance.now()]
        await EVENTS[row.event]?.(scene)
        const since = performance.now()
        const first = await until('a commit', commits ? LIMIT_MS : NEVER_MS, () =>
          writer.firstWrite(null, since),
        ).catch(() => null)
        const holder = (await cluster.rows()).find(({ role }) => role === 'leader')?.name ?? leader.name
        if (first) t.diagnostic(`${Math.round(longestGap(writer.acknowledged, begunAt).ms)} ms without commits`)
        // Reading the PID file of a frozen file system works, but a killed server may still wait for its disk.
        const runsOn = leader.postmasterPid() === postmaster && holder === leader.name
        assert.deepEqual(
          { told: forecast, hasMoved: holder !== leader.name, isUnbroken: runsOn, commits: first !== null },
          { told, hasMoved, isUnbroken, commits },
        )
        void writer.stop()
      })
    })
