// Servers whose configuration a scenario changes step by step. The code works with either agent, because it uses only the REST API that Patroni and
// Matriarch share.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { Cluster, type ClusterOptions } from '../../harness/cluster.ts'
import { run } from '../../harness/ctl.ts'
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { sleep, until } from '../../harness/wait.ts'
import { eventually, STEP_MS } from '../../runbooks/rows.ts'
import { section } from '../../runbooks/site.ts'
import { changes, type Facts, type Reading, read } from './facts.ts'

/** The keys are a member's name followed by a fact's name, for example `n1 work_mem`. */
export type Outcome = Facts
/** The outcomes by the titles of their steps. */
export type Steps = Readonly<Record<string, Outcome>>

export interface Scenario {
  /** The name of its recordings. */
  readonly name: string
  readonly layout?: ClusterOptions['layout']
  readonly play: (scene: Scene) => Promise<void>
}

/** The shortest cycle, and a lease that outlasts a busy machine. */
const TIMING = { ttl: 120, loopWait: 1, retryTimeout: 30 }
/**
 * The servers count as settled if nothing changes for this many cycles. An agent sees a change in one cycle, and has acted on it when the next one
 * begins.
 */
const QUIET_CYCLES = 2
/**
 * After an unexpected outcome, the servers are left to settle and are read again up to this many times, because an effect may come late on a busy
 * machine.
 */
const SECOND_LOOKS = 3
/** An agent counts as reloading without end if this many readings in a row differ only in the time of the last reload. */
const ENDLESS_RELOADS = 4

interface Report {
  readonly state?: string
  readonly cluster_unlocked?: boolean
  readonly dcs_last_seen?: number
  readonly tags?: ConfigDocument
}

export function createCluster(layout: ClusterOptions['layout'] = 'plain'): Promise<Cluster> {
  const parameters = { wal_retrieve_retry_interval: '200ms' }
  const names = { scope: 'settings', purpose: 'settings', members: [] }
  return Cluster.create({ checkout: process.cwd(), timing: TIMING, layout, parameters, ...names })
}

/** Small WAL segments keep the copies cheap. */
export const INITDB = ['--encoding=UTF8', '--locale=C', '--wal-segsize=1', '--data-checksums', '--no-sync']

export interface SceneOptions {
  /** Chooses the agent of a new member. */
  readonly assign: (member: Member) => void
  readonly isExpected?: (title: string, outcome: Outcome) => boolean
}

export class Scene {
  readonly steps: Record<string, Outcome> = {}
  readonly #cluster: Cluster
  readonly #options: SceneOptions
  #readings: ReadonlyMap<string, Reading> = new Map()
  #edits = 0

  constructor(cluster: Cluster, options: SceneOptions) {
    this.#cluster = cluster
    this.#options = options
  }

  /** Prepares a member. Members with the same scope form a cluster. */
  async member(name: string, scope = 'main'): Promise<Member> {
    const member = await this.#cluster.addMember(name)
    member.config['scope'] = scope
    section(member, 'bootstrap')['initdb'] = INITDB.map((option) => {
      const [key = '', value] = option.slice(2).split('=')
      return value === undefined ? key : { [key]: value }
    })
    section(member, 'postgresql')['basebackup'] = [{ checkpoint: 'fast' }, 'no-sync']
    this.#options.assign(member)
    return member
  }

  path(name: string): string {
    return join(this.#cluster.folder, name)
  }

  /** Runs a shell script as the servers' user, with PostgreSQL's programs in its path. */
  async sh(script: string): Promise<void> {
    const env = { PATH: `${this.#cluster.programs.postgresBin}:${process.env['PATH']}` }
    const { code, stdout, stderr } = await run(this.#cluster, 'sh', ['-ec', script], { env, limitMs: 2 * STEP_MS })
    assert.equal(code, 0, `${script}: ${stdout}${stderr}`)
  }

  /** Starts an agent, and waits until its member leads. */
  async lead(member: Member): Promise<void> {
    await member.start()
    await eventually(`${member.name} leads`, async () => {
      const leads = (await member.rest('GET', '/leader'))?.status === 200
      return leads && (await member.rest('GET', '/config'))?.status === 200 && (await member.sql('SELECT')).length > 0
    })
  }

  /** Changes the dynamic configuration of the member's cluster. */
  async patch(member: Member, change: ConfigDocument): Promise<void> {
    const answer = await member.rest('PATCH', '/config', change, STEP_MS)
    assert.equal(answer?.status, 200, answer?.text)
  }

  /** Writes the member's configuration file, and lets its agent reload. A tag shows when the agent has read the file. */
  async reload(member: Member): Promise<void> {
    const edit = ++this.#edits
    section(member, 'tags')['edit'] = edit
    member.writeConfig()
    assert.equal((await member.rest('POST', '/reload', undefined, STEP_MS))?.status, 202)
    await eventually(`${member.name} has read its file`, async () => (await reportOf(member)).tags?.['edit'] === edit)
  }

  /** @returns the status code of each answer */
  async restart(...members: readonly Member[]): Promise<Outcome> {
    const answers: Record<string, string> = {}
    for (const member of members)
      answers[`${member.name} POST /restart`] = String((await member.rest('POST', '/restart', {}, STEP_MS))?.status)
    return answers
  }

  /**
   * Carries out an action, waits until the agents have nothing left to do, and notes what has changed on each server.
   * @param action may return more facts, or a function that finds them once the servers have settled
   */
  async step(title: string, action: () => Promise<Outcome | (() => Promise<Outcome>) | void>): Promise<Outcome> {
    assert.ok(!(title in this.steps), `two steps are called "${title}"`)
    try {
      const noted = await action()
      for (let looks = 0; ; looks++) {
        const readings = await this.#settled()
        const outcome = { ...(typeof noted === 'function' ? await noted() : noted), ...this.#outcome(readings) }
        if (looks < SECOND_LOOKS && this.#options.isExpected?.(title, outcome) === false) continue
        this.#readings = readings
        this.steps[title] = outcome
        return outcome
      }
    } catch (cause) {
      throw new Error(`${title}: ${String(cause)}`, { cause })
    }
  }

  #outcome(readings: ReadonlyMap<string, Reading>): Outcome {
    const entries = [...readings].flatMap(([name, reading]) =>
      Object.entries(changes(this.#readings.get(name), reading)).map(
        ([fact, value]) => [`${name} ${fact}`, value] as const,
      ),
    )
    return Object.fromEntries(entries)
  }

  /** Waits until the readings of all running servers have stayed the same for `QUIET_CYCLES` cycles of each agent, and returns them. */
  #settled(): Promise<ReadonlyMap<string, Reading>> {
    const members = this.#cluster.members.filter(({ isRunning }) => isRunning)
    const look = async (): Promise<ReadonlyMap<string, Reading>> =>
      new Map(await Promise.all(members.map(async (member) => [member.name, await this.#read(member)] as const)))
    let last: ReadonlyMap<string, Reading> | undefined
    let reloads = 0
    return eventually('the servers have settled', async () => {
      const before = last ?? (await look())
      last = undefined
      await Promise.all(members.map(cycles))
      last = await look()
      if (isDeepStrictEqual(before, last)) return last
      const marked = [...last].map(([name, now]): [string, Reading] => [
        name,
        { ...now, keepsReloading: now.loadedAt !== before.get(name)?.loadedAt },
      ])
      const isOnlyReloaded = marked.every(([name, { facts, startedAt }]) =>
        isDeepStrictEqual([facts, startedAt], [before.get(name)?.facts, before.get(name)?.startedAt]),
      )
      reloads = isOnlyReloaded ? reloads + 1 : 0
      return reloads === ENDLESS_RELOADS && new Map(marked)
    })
  }

  /** @throws while the member is visibly changing its state */
  async #read(member: Member): Promise<Reading> {
    const { name, dataDir } = member
    const { state, cluster_unlocked } = await reportOf(member)
    assert.ok(state === 'running' && !cluster_unlocked, `${name} is ${state}, or has no leader`)
    const cached: unknown = JSON.parse(readFileSync(join(dataDir, 'patroni.dynamic.json'), 'utf8'))
    const dynamic = (await member.rest('GET', '/config'))?.json
    assert.deepEqual(cached, dynamic, `${name} has not taken the dynamic configuration`)
    const names = new Map(this.#cluster.members.map((one) => [one.pgPort, one.name]))
    const reading = await read(member, { folder: this.#cluster.folder, names })
    const { role, primary_conninfo, streams } = reading.facts
    assert.ok(role === 'primary' || !primary_conninfo === !streams, `${name} does not stream as it is configured`)
    return reading
  }
}

async function reportOf(member: Member): Promise<Report> {
  return (await member.report()) ?? {}
}

/** Waits for `QUIET_CYCLES` cycles of the member's agent. They are counted by `dcs_last_seen`, because each cycle begins by reading the DCS. */
async function cycles(member: Member): Promise<void> {
  const seen = new Set<number>()
  await until(`${member.name} has gone through ${QUIET_CYCLES} cycles`, STEP_MS, async () => {
    if (seen.size > 0) await sleep(200)
    const { dcs_last_seen } = await reportOf(member)
    if (dcs_last_seen !== undefined) seen.add(dcs_last_seen)
    return seen.size > QUIET_CYCLES
  })
}
