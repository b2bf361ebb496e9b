import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseClusterSwap, withClusterSwap } from '../../cluster/keys/cluster-swap.ts'
import { version } from '../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../cluster/keys/view.ts'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { groupOf } from '../dcs/snapshot.ts'
import type { Server, Side, Sides } from './facts.ts'
import { newRun, nextStep, type Run, runAfterRead, type Step } from './plan.ts'

/** A model of a cluster. Its agent acts on the configuration only when the test calls `cycle`. */
class Model {
  readonly scope: string
  document: JsonObject
  revision = 1
  isWritable: boolean
  wal = 100
  acknowledged: string | null = null
  lockOwner: string
  constructor(scope: string, document: JsonObject) {
    this.scope = scope
    this.document = document
    this.isWritable = !document['standby_cluster']
    this.lockOwner = `${scope}1`
  }

  put(document: JsonObject): void {
    this.document = document
    this.revision++
  }

  cycle(): void {
    const swap = parseClusterSwap(this.document['cluster_swap'])
    this.acknowledged = swap?.id ?? null
    const stops = this.isWritable && this.document['standby_cluster'] !== undefined
    this.isWritable = this.document['standby_cluster'] === undefined
    if (!stops || !swap) return
    this.put(withClusterSwap(this.document, { ...swap, shutdown: { lsn: lsn(this.wal), timeline: timeline(1) } }))
    this.wal += 10
  }

  side(): Side {
    const member = (host: string): Json => ({
      conn_url: `postgres://${host}:5432/postgres`,
      cluster_swap: this.acknowledged,
    })
    const keys: JsonObject = {
      initialize: '7',
      leader: this.lockOwner,
      config: this.document,
      [`members/${this.scope}1`]: member(`${this.scope}1`),
      [`members/${this.scope}2`]: member(`${this.scope}2`),
    }
    const text = (value: Json): string => (typeof value === 'string' ? value : JSON.stringify(value))
    const view = viewFromKeys(
      new Map(
        Object.entries(keys).map(([key, value]) => [
          key,
          { text: text(value), version: version(`${this.revision}`), session: null },
        ]),
      ),
    )
    const position = { lsn: lsn(this.wal), timeline: timeline(1) }
    const leader: Server = this.isWritable
      ? { kind: 'primary', ...position }
      : { kind: 'standby', ...position, replayedLsn: position.lsn, isStreaming: true, isReplayPaused: false }
    const { scope, document } = this
    return { scope, name: scope, view, document, settings: groupOf(null, view).settings, leader, formerLeader: null }
  }
}

const EAST = { ttl: 30, slots: { remote: { type: 'physical' } } }
const WEST = {
  ttl: 30,
  standby_cluster: { host: 'east1,east2', port: 5432, primary_slot_name: 'remote', restore_command: 'fetch %f %p' },
}
const clusters = (): readonly [Model, Model] => [new Model('east', EAST), new Model('west', WEST)]

/** One run of the command. Its read and its write are separate events, so a write can be arbitrarily late. */
class Command {
  run: Run
  step: Step | null = null
  readonly wanted: Model
  readonly other: Model
  constructor(id: string, wanted: Model, other: Model) {
    this.run = newRun(id, null)
    this.wanted = wanted
    this.other = other
  }

  look(change: (sides: Sides) => Sides = (sides) => sides): Step {
    const sides = change({ wanted: this.wanted.side(), other: this.other.side() })
    this.run = runAfterRead(this.run, sides)
    this.step = nextStep(sides, this.run)
    return this.step
  }

  write(): void {
    const { step } = this
    this.step = null
    if (step?.kind !== 'write') return
    const model = step.side.scope === this.wanted.scope ? this.wanted : this.other
    if (step.side.view.config?.version === `${model.revision}`) model.put(step.document)
  }
}

/**
 * Runs the command without faults, to its end or to the first write that matches `stopsBefore`.
 * @returns its writes, followed by how it ended
 */
function drive(wanted: Model, other: Model, stopsBefore?: RegExp): readonly string[] {
  const command = new Command(`${wanted.revision}-${other.revision}`, wanted, other)
  const told: string[] = []
  for (let turn = 0; turn < 60; turn++) {
    const step = command.look()
    if (step.kind !== 'write' && step.kind !== 'wait') return [...told, step.kind]
    if (step.kind === 'write' && stopsBefore?.test(step.text)) return told
    if (step.kind === 'write') told.push(step.text)
    command.write()
    for (const model of [other, wanted]) model.cycle()
    wanted.wal = other.wal = Math.max(wanted.wal, other.wal)
  }
  return [...told, 'endless']
}

test('a swap moves the permanent slot to the new primary cluster and lists its members in standby_cluster.host; a swap back restores both configurations', () => {
  const [east, west] = clusters()
  assert.deepEqual(drive(west, east), [
    'Prepare west',
    'Prepare east',
    'Demote east',
    'Promote west, which has the shutdown checkpoint at 0/64',
    'Finish in east, which streams from west',
    'Finish in west',
    'done',
  ])
  assert.deepEqual(east.document, {
    ttl: 30,
    standby_cluster: { host: 'west1,west2', port: 5432, primary_slot_name: 'remote' },
  })
  assert.deepEqual(west.document, { ...EAST, former_standby_cluster: { restore_command: 'fetch %f %p' } })
  assert.deepEqual(drive(west, east), ['done'])
  drive(east, west)
  assert.deepEqual([east.document, west.document], [EAST, WEST])
})

test('a swap that was interrupted at any step can be resumed or rolled back', () => {
  for (const step of [/Prepare east/, /Demote/, /Promote/, /Finish in east/, /Finish in west/]) {
    for (const rollsBack of [false, true]) {
      const [east, west] = clusters()
      drive(west, east, step)
      assert.equal((rollsBack ? drive(east, west) : drive(west, east)).at(-1), 'done')
      assert.deepEqual([east.isWritable, west.isWritable], [rollsBack, !rollsBack])
      if (rollsBack) assert.deepEqual([east.document, west.document], [EAST, WEST])
    }
  }
})

test('concurrent swap commands in both directions that are killed, delayed or give up never leave two writable clusters or lose WAL', () => {
  let promotions = 0
  for (let seed = 1; seed <= 60; seed++) {
    let state = seed * 7919
    const below = (limit: number): number => {
      state = (state * 48271) % 2147483647
      return state % limit
    }
    const [east, west] = clusters()
    const commands: Command[] = []
    let committed = 0
    for (let event = 0; event < 400; event++) {
      const [one, two] = below(2) === 0 ? [east, west] : [west, east]
      const slot = below(3)
      const command = commands[slot]
      const draw = below(40)
      const wasWritable = one.isWritable
      if (!command || draw === 0) commands[slot] = new Command(`${event}`, one, two)
      else if (draw < 8) one.cycle()
      else if (draw < 10) committed = one.isWritable ? ++one.wal : committed
      else if (draw < 16) one.wal = one.isWritable ? one.wal : Math.max(one.wal, two.wal)
      else if (command.step?.kind === 'write') command.write()
      else if (command.step?.kind === 'wait' && draw < 19)
        command.run = { ...command.run, abortsId: command.step.abortsId }
      else command.look()
      if (one.isWritable && !wasWritable) promotions++
      assert.ok(!(east.isWritable && west.isWritable), `seed ${seed}: both are writable`)
      assert.ok(!one.isWritable || one.wal >= committed, `seed ${seed}: ${one.scope} lacks commits`)
    }
    assert.equal(drive(west, east).at(-1), 'done', `seed ${seed}`)
    assert.deepEqual([east.isWritable, west.isWritable], [false, true], `seed ${seed}`)
  }
  assert.ok(promotions > 60, `only ${promotions} promotions were tried`)
})

function reasonOf(step: Step): string {
  return step.kind === 'refuse' ? step.reasons.join('\n') : step.kind === 'wait' ? step.reason : step.kind
}

test('every obstacle to a swap is reported before the first write', () => {
  const standby =
    (changes: object) =>
    (side: Side): Side => ({ ...side, leader: { ...side.leader, ...changes } })
  const cases: readonly (readonly [(side: Side) => Side, RegExp])[] = [
    [
      (side) => ({ ...side, leader: { kind: 'silent', reason: 'west1 is unreachable' } }),
      /no running standby leader: west1 is unreachable/,
    ],
    [standby({ replayedLsn: 40 }), /west lags: it has replayed 0\/28, 60 bytes short of 0\/64/],
    [standby({ isStreaming: false }), /does not stream/],
    [standby({ isReplayPaused: true }), /replay is paused/],
    [(side) => ({ ...side, view: { ...side.view, initialize: '8' } }), /west is no copy of east/],
    [(side) => ({ ...side, settings: { ...side.settings, paused: true } }), /west is paused/],
    [(side) => ({ ...side, settings: { ...side.settings, useSlots: false } }), /needs postgresql.use_slots/],
    [
      (side) => ({ ...side, settings: { ...side.settings, standbyCluster: null } }),
      /neither west nor east is a standby cluster/,
    ],
  ]
  for (const [spoil, expected] of cases) {
    const [east, west] = clusters()
    assert.match(
      reasonOf(new Command('1', west, east).look((sides) => ({ ...sides, wanted: spoil(sides.wanted) }))),
      expected,
    )
  }
})

test('the primary cluster is not demoted while its leader has not acknowledged the swap', () => {
  const [east, west] = clusters()
  drive(west, east, /Demote/)
  east.acknowledged = null
  assert.match(reasonOf(new Command('1', west, east).look()), /leader of east has not acknowledged/)
})

test('a standby cluster is not promoted if its WAL ends where the shutdown checkpoint record begins, or if it is on another timeline', () => {
  const [east, west] = clusters()
  drive(west, east, /Promote/)
  const onTimeline2 = (sides: Sides): Sides => ({
    ...sides,
    wanted: { ...sides.wanted, leader: { ...sides.wanted.leader, timeline: timeline(2) } as Server },
  })
  assert.match(reasonOf(new Command('1', west, east).look(onTimeline2)), /lacks the shutdown checkpoint/)
  west.wal = 100
  assert.match(reasonOf(new Command('1', west, east).look()), /lacks the shutdown checkpoint/)
})

test('a rollback does not promote a member that lacks WAL of the last primary', () => {
  const [east, west] = clusters()
  drive(west, east, /Promote/)
  drive(east, west, /promote east again/)
  east.lockOwner = 'east2'
  assert.equal(new Command('1', east, west).look().kind, 'write')
  east.wal = 90
  assert.match(reasonOf(new Command('1', east, west).look()), /may lack commits of its last primary east1/)
})

test('the rollback of a half-finished swap is refused if the second cluster given is not the one of that swap, or has its name but no record of the swap', () => {
  const [east, west] = clusters()
  drive(west, east, /Promote/)
  assert.match(reasonOf(new Command('1', east, new Model('north', WEST)).look()), /unfinished swap with cluster west/)
  assert.match(reasonOf(new Command('1', east, new Model('west', WEST)).look()), /no swap between them/)
})

test('a swap is refused while a member of a rejoining site still has its old data', () => {
  const [east, west] = clusters()
  west.put({ ...WEST, standby_cluster: { ...WEST.standby_cluster, rejoined: ['west1'] } })
  assert.deepEqual(drive(west, east), ['refuse'])
  west.put({ ...WEST, standby_cluster: { ...WEST.standby_cluster, rejoined: ['west1', 'west2'] } })
  assert.equal(drive(west, east).at(-1), 'done')
})
