import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type JsonObject, printJson } from '../../src/cluster/text/json.ts'
import { lsn } from '../../src/cluster/wal/lsn.ts'
import { timeline } from '../../src/cluster/wal/timeline.ts'
import { Scene, SYSTEM_ID } from '../../src/ha/testing/scene.ts'
import { Rng } from './engine/random.ts'

const REPLICAS = 3
/** The member keys of the replicas after each write to the DCS. */
type Revisions = (readonly string[])[]

/** Runs the real HA cycle for a replica that needs a new copy, because the primary has removed the WAL that it lacks. */
class Replica {
  readonly scene = new Scene().leader('b').config({ rebuild_replicas: true })
  readonly #index: number
  readonly #revisions: Revisions
  #seen = 0

  constructor(index: number, revisions: Revisions) {
    this.#index = index
    this.#revisions = revisions
    const { server, ha } = this.scene
    const bound = { timeline: timeline(1), lsn: lsn(2000) }
    server.streams = false
    server.canRewind = false
    server.walSearch = {
      kind: 'removed',
      said: 'removed',
      whyArchiveMayHaveIt: null,
      isDelayed: false,
      blocksStart: false,
      bound,
    }
    server.rewindSource = { kind: 'primary', systemIdentifier: SYSTEM_ID, ...bound, history: [] }
    const touchMember = async (data: JsonObject) => {
      revisions.push((revisions.at(-1) ?? []).with(index, printJson(data)))
      return { kind: 'done', value: undefined }
    }
    Object.assign(ha.dcs, { touchMember })
  }

  get isRebuilding(): boolean {
    return this.scene.did('clone') && !this.scene.server.streams
  }

  /** Runs a cycle on a random revision of the DCS, which may be stale but is not older than the last revision that this replica saw. */
  async cycle(rng: Rng, pauseMs: number): Promise<void> {
    const { scene } = this
    this.#seen = rng.int(this.#seen, this.#revisions.length - 1)
    for (const [index, text] of this.#revisions[this.#seen]?.entries() ?? []) {
      // In its own `Scene` every replica is named `a`. The other replicas get names that sort before or after `a`, so that all replicas agree on the
      // order.
      scene.keys.set(`members/${index === this.#index ? 'a' : index < this.#index ? index : `z${index}`}`, text)
    }
    await scene.cycle()
    while (scene.ha.actions.running) await Promise.resolve()
    scene.nowMs += pauseMs
    scene.wallMs += pauseMs
  }
}

test('when three replicas need a rebuild and read stale views of the DCS, no two are rebuilt at once, and each is rebuilt in the end', async () => {
  for (let seed = 1; seed <= 200; seed++) {
    const rng = new Rng(String(seed))
    const revisions: Revisions = [Array.from({ length: REPLICAS }, () => '{}')]
    const replicas = Array.from({ length: REPLICAS }, (_, index) => new Replica(index, revisions))
    for (const replica of replicas) await replica.cycle(rng, 60_000)
    for (let step = 0; replicas.some(({ scene }) => !scene.did('clone')); step++) {
      assert.ok(step < 2000, `seed ${seed}: a replica never gets its turn`)
      const replica = rng.pick(replicas)
      if (replica.isRebuilding && rng.chance(0.25)) replica.scene.server.streams = true
      await replica.cycle(rng, 10)
      assert.ok(replicas.filter((one) => one.isRebuilding).length <= 1, `seed ${seed}: two rebuilds at once`)
    }
  }
})
