import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'

const MODEL = join(process.cwd(), 'test', 'model')
const MEMORY_MB = 3500
const DEPTH = 2_000_000

/** The parameters of failover.pml. */
export interface Bounds {
  readonly members: number
  readonly witness?: boolean
  /**
   * The part of a failover to check. With `lease` there is no election, and any member may be promoted once the leader key is gone. With `election`
   * there is no peer lease, so nothing fences the old primary, as on a paused machine.
   */
  readonly part: 'lease' | 'election' | 'both'
  readonly changesSyncKey?: boolean
  /** Each epoch of the peer lease has either a short or a long timeout. In an epoch with the long one, each heartbeat may name either. */
  readonly changesTimeout?: boolean
  /** The guard may renew the lease against the voters' PostgreSQL servers. */
  readonly echoes?: boolean
  /** No failover would help, so the primary must be able to resume whenever it returns. */
  readonly futile?: boolean
  readonly ticks?: Ticks
  /** `mistake` and `goal` name constants in failover.pml: a bug to plant, and a state that the search must be able to reach. */
  readonly mistake?: string
  readonly goal?: string
  readonly limits?: { readonly depth?: number; readonly hashBits?: number }
}

export interface Ticks {
  readonly promiseTicks: number
  readonly leaseTicks: number
  readonly driftTicks: number
  readonly guardTicks: number
}

/** The durations of the peer lease in twelfths of its timeout, as the agent's code divides it. */
export const EXACT: Ticks = { promiseTicks: 12, leaseTicks: 10, driftTicks: 1, guardTicks: 1 }
/** Durations that keep the deadlines in the same order as `EXACT`, but give fewer states. Clock drift and the lease guard's delay share one tick. */
const COARSE: Ticks = { promiseTicks: 2, leaseTicks: 1, driftTicks: 0, guardTicks: 1 }
/** An echo can extend only a lease of more than one tick. */
export const ECHOING: Ticks = { promiseTicks: 3, leaseTicks: 2, driftTicks: 0, guardTicks: 1 }

export interface Outcome {
  /** The name of the assertion that failed, or `null` if no reachable state violates one. */
  readonly violated: string | null
  readonly states: number
}

const SOURCE = readFileSync(join(MODEL, 'failover.pml'), 'utf8')

function constant(name: string | undefined): number {
  if (name === undefined) return 0
  return Number(new RegExp(`^#define ${name} (\\d+)$`, 'm').exec(SOURCE)?.[1] ?? assert.fail(`no constant ${name}`))
}

export function plantedMistakes(): readonly string[] {
  const block = /The planted mistakes.*\n((?:#define .*\n)+)/.exec(SOURCE)?.[1] ?? ''
  return block.match(/\b[A-Z_]{4,}\b/g) ?? []
}

/**
 * Compiles the SPIN verifier of the model, which is removed after the file's tests.
 * @returns a function that runs one search, and throws if the search ends without a verdict
 */
export function buildVerifier(optimization: '-O1' | '-O2'): (bounds: Bounds) => Outcome {
  const cwd = mkdtempSync(join(tmpdir(), 'matriarch-model-'))
  after(() => rmSync(cwd, { recursive: true, force: true }))
  cpSync(MODEL, cwd, { recursive: true })
  execFileSync('spin', ['-a', 'failover.pml'], { cwd, encoding: 'utf8' })
  const flags = ['-w', '-DSAFETY', '-DNOREDUCE', '-DNOFAIR', `-DMEMLIM=${MEMORY_MB}`]
  execFileSync('gcc', [optimization, ...flags, '-o', 'pan', 'pan.c'], { cwd })
  return ({
    members,
    witness,
    part,
    changesSyncKey,
    changesTimeout,
    echoes,
    futile,
    ticks = COARSE,
    mistake,
    goal,
    limits = {},
  }) => {
    const parameters = {
      members,
      witness,
      lease: part !== 'election',
      election: part !== 'lease',
      changesSyncKey,
      changesTimeout,
      echoes,
      futile,
      mistake: constant(mistake),
      goal: constant(goal),
      ...ticks,
    }
    const env = Object.fromEntries(
      Object.entries(parameters).map(([name, value]) => [name, String(Number(value ?? 0))]),
    )
    const { depth = DEPTH, hashBits = 20 } = limits
    // -E: a process that waits for ever is no error.
    const run = spawnSync(join(cwd, 'pan'), ['-E', '-n', `-m${depth}`, `-w${hashBits}`], { cwd, env, encoding: 'utf8' })
    assert.equal(run.status, 0, `the verifier ended with ${run.signal ?? run.status}: ${run.stdout}${run.stderr}`)
    return outcomeOf(run.stdout)
  }
}

/** Parses the verifier's output. `errors: 0` and exit code 0 are not enough for a pass, because a search that was cut short gives them too. */
export function outcomeOf(output: string): Outcome {
  const states = Number(/([\d.e+]+) states, stored/.exec(output)?.[1])
  const violated = /assertion violated (\w+)/.exec(output)?.[1]
  if (violated !== undefined) return { violated, states }
  const isCut = /too small|out of memory|MEMLIM|not completed/i.test(output)
  assert.ok(!isCut && /errors: 0$/m.test(output) && states > 0, `the search is incomplete: ${output}`)
  return { violated: null, states }
}

export const titleOf = ({ members, witness, part, changesSyncKey, changesTimeout, echoes, ticks }: Bounds): string =>
  [
    part === 'both' ? 'lease and election' : part,
    `${members} members${witness ? ' and a witness' : ''}`,
    ...(changesSyncKey ? ['changes of the sync key'] : []),
    ...(changesTimeout ? ['changes of the timeout'] : []),
    ...(echoes ? ['echoes'] : []),
    ...(ticks ? [`${ticks.promiseTicks} ticks`] : []),
  ].join(', ')
