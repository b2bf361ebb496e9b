import { parseArgs } from 'node:util'
import { MAJORS } from '../provision/postgres.ts'

const STORES = ['etcd3', 'etcd', 'raft', 'consul', 'kubernetes', 'zookeeper']

export interface Options {
  readonly all: boolean
  readonly fast: boolean
  readonly quick: boolean
  readonly only: readonly string[]
  readonly node?: string | undefined
  readonly pg?: string | undefined
  readonly dcs?: string | undefined
}

/** @throws for an unknown option or value, with what is expected */
export function parseOptions(args: readonly string[], suites: readonly string[]): Options {
  const flag = { type: 'boolean', default: false } as const
  const text = { type: 'string' } as const
  const only = { ...text, multiple: true } as const
  const options = { all: flag, fast: flag, quick: flag, only, node: text, pg: text, dcs: text }
  const { values } = parseArgs({ args: [...args], options })
  for (const name of values.only ?? []) expect('only', name, suites)
  expect('pg', values.pg, MAJORS)
  expect('dcs', values.dcs, STORES)
  if (values.node !== undefined && !/^\d+(\.\d+){0,2}$/.test(values.node))
    throw new Error(`--node ${values.node}: expected a version, such as 22`)
  return { ...values, only: values.only ?? [] }
}

function expect(option: string, value: string | undefined, known: readonly string[]): void {
  if (value !== undefined && !known.includes(value))
    throw new Error(`--${option} ${value}: expected one of ${known.join(', ')}`)
}
