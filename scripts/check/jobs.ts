// Turns the table in tiers.ts and the command-line options into the jobs of one run. A job is one process: a test file or a command.
import { type Cost, costOf } from './costs.ts'
import { NEED_OF_DCS, type Need } from './needs.ts'
import type { Dcs, Options } from './options.ts'
import { compiled, matches, sourceOf } from './test-files.ts'
import { type Row, TABLE, type Tier } from './tiers.ts'

export interface Job extends Cost {
  readonly suite: string
  readonly tier: Tier
  /** The path of the test's source file, or the name of the command. */
  readonly name: string
  /** The test file as tiers.ts names it, without `.test.ts`, or the name of the command. */
  readonly key: string
  readonly work: { readonly test: string } | { readonly command: readonly string[] }
  readonly needs: readonly Need[]
  readonly dcs: Dcs | undefined
}

export function allJobs(files: readonly string[], chosenDcs: Dcs = 'etcd3'): Job[] {
  return TABLE.flatMap((row) => {
    const dcs = row.dcs === 'chosen' ? chosenDcs : row.dcs
    const needs = [...(row.needs ?? []), ...((dcs && NEED_OF_DCS[dcs]) ?? [])]
    const job = (key: string, name: string, work: Job['work']): Job => {
      const { suite, tier } = row
      return { suite, tier, key, name, work, needs, dcs, ...costOf(suite, key) }
    }
    const own = files.filter((file) => rowOf(row.suite, file) === row)
    return [
      ...Object.entries(row.commands ?? {}).map(([name, line]) => job(name, name, { command: line.split(' ') })),
      ...own.map((file) => job(file, sourceOf(file), { test: compiled(file) })),
    ]
  })
}

function rowOf(suite: string, file: string): Row | undefined {
  return TABLE.find((row) => row.suite === suite && matches(file, row.files) && !matches(file, row.except))
}

/** @throws when a name or the combination of options selects nothing */
export function chosenJobs(all: readonly Job[], options: Options): Job[] {
  const { only, names } = options
  const tiers = tiersOf(options)
  const suites = only.length > 0 ? only : options.quick || options.fast ? ['static', 'unit'] : undefined
  const offered = all.filter((job) => tiers.includes(job.tier) && (suites?.includes(job.suite) ?? true))
  const unknown = names.find((name) => !offered.some((job) => job.name === name))
  if (unknown !== undefined) throw new Error(`${unknown}: no such test file or check in the chosen tiers and suites`)
  if (offered.length === 0) throw new Error(`--only ${only.join(', ')}: nothing of it is in the chosen tier`)
  return names.length > 0 ? offered.filter((job) => names.includes(job.name)) : offered
}

function tiersOf({ all, servers, provision, only, names }: Options): readonly Tier[] {
  if (servers) return ['servers']
  if (all || only.length > 0 || names.length > 0) return ['default', 'servers', 'long']
  return provision ? ['default', 'servers'] : ['default']
}

/** Deals the jobs out, longest first, each to the shard that has the least to do. Every machine computes the same shards. */
export function shardOf(jobs: readonly Job[], { index, count }: { index: number; count: number }): Job[] {
  const seconds = Array.from({ length: count }, () => 0)
  return jobs
    .toSorted((a, b) => b.seconds - a.seconds)
    .filter((job) => {
      const least = Math.min(...seconds)
      const shard = seconds.indexOf(least)
      seconds[shard] = least + job.seconds
      return shard === index - 1
    })
}
