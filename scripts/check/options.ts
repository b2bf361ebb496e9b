import { availableParallelism } from 'node:os'
import { normalize } from 'node:path'
import { parseArgs } from 'node:util'
import { MAJORS } from '../provision/postgres.ts'

export const DCS_NAMES = ['etcd3', 'etcd', 'raft', 'consul', 'kubernetes', 'zookeeper'] as const
export type Dcs = (typeof DCS_NAMES)[number]

const MOST_SHARDS = 100
/** The default of `--cpus` is at most this, because more test processes would use up the ports of MATRIARCH_PORTS. */
const MOST_CPUS = 8

export interface Options {
  readonly all: boolean
  readonly servers: boolean
  readonly fast: boolean
  readonly quick: boolean
  readonly provision: boolean
  readonly list: boolean
  readonly skipMissing: boolean
  readonly only: readonly string[]
  /** The test files and commands that the command line names. */
  readonly names: readonly string[]
  readonly cpus: number
  readonly shard: { readonly index: number; readonly count: number } | undefined
  readonly node?: string | undefined
  readonly pg?: string | undefined
  readonly dcs?: Dcs | undefined
}

/** @throws for an unknown option or value, with what is expected */
export function parseOptions(args: readonly string[], suites: readonly string[]): Options {
  const flag = { type: 'boolean', default: false } as const
  const text = { type: 'string' } as const
  const only = { ...text, multiple: true } as const
  const flags = { all: flag, servers: flag, fast: flag, quick: flag, provision: flag, list: flag, 'skip-missing': flag }
  const options = { ...flags, only, node: text, pg: text, dcs: text, shard: text, cpus: text }
  const { values, positionals } = parseArgs({ args: [...args], options, allowPositionals: true })
  for (const name of values.only ?? []) expect('only', name, suites)
  expect('pg', values.pg, MAJORS)
  expect('dcs', values.dcs, DCS_NAMES)
  if (values.node !== undefined && !/^\d+(\.\d+){0,2}$/.test(values.node))
    throw new Error(`--node ${values.node}: expected a version, such as 22`)
  if (values.servers && (values.all || values.quick || values.fast))
    throw new Error('--servers: expected none of --all, --quick and --fast beside it')
  const cpus = Number(values.cpus ?? Math.min(availableParallelism(), MOST_CPUS))
  if (!(cpus > 0)) throw new Error(`--cpus ${values.cpus}: expected a positive number, such as 1.5`)
  return {
    ...values,
    skipMissing: values['skip-missing'],
    only: values.only ?? [],
    names: positionals.map(normalize),
    cpus,
    shard: values.shard === undefined ? undefined : parseShard(values.shard),
    dcs: DCS_NAMES.find((name) => name === values.dcs),
  }
}

function parseShard(text: string): Options['shard'] {
  const [, index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(text)?.map(Number) ?? []
  if (index >= 1 && index <= count && count <= MOST_SHARDS) return { index, count }
  throw new Error(`--shard ${text}: expected K/N with 1 <= K <= N <= ${MOST_SHARDS}, such as 2/4`)
}

function expect(option: string, value: string | undefined, known: readonly string[]): void {
  if (value !== undefined && !known.includes(value))
    throw new Error(`--${option} ${value}: expected one of ${known.join(', ')}`)
}
