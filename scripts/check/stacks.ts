// A stack is the set of versions that a suite runs on. Without one it runs on the machine's own programs.
import { basename, delimiter, dirname, join } from 'node:path'
import { attempt, type Found, output } from '../provision/command.ts'
import { companionsBin } from '../provision/companions.ts'
import { otherNode, shippedNode } from '../provision/node.ts'
import { postgresBin } from '../provision/postgres.ts'
import type { Options } from './options.ts'
import { say, type Variables } from './processes.ts'

export interface Stack {
  readonly node: string
  readonly env: Variables
}

interface Versions {
  /** Major versions: the first that can be had. */
  readonly postgres: readonly [string, string?]
  /** The Debian release of etcd, pgBackRest and PgBouncer. */
  readonly companions: string
  readonly node: () => string
}

const STACKS = {
  current: { postgres: ['18'], companions: 'sid', node: shippedNode },
  // PostgreSQL 12 comes from Ubuntu, whose mirror a Debian machine may not reach.
  oldest: { postgres: ['12', '13'], companions: 'bookworm', node: () => otherNode('20.19.0') },
} as const satisfies Record<string, Versions>

export type StackName = keyof typeof STACKS

/** Fetches what it takes on first use, and prints the versions. `--pg` and `--node` replace their part of it. */
export function findStack(name: StackName, options: Options): Found<Stack> {
  const versions: Versions = STACKS[name]
  return attempt(() => {
    const node = options.node ? process.execPath : versions.node()
    const postgres = firstPostgres(options.pg ? [options.pg] : versions.postgres)
    const companions = companionsBin(versions.companions)
    const [etcd, pgbouncer] = [join(companions, 'etcd'), join(companions, 'pgbouncer')]
    const told = [join(postgres, 'postgres'), etcd, pgbouncer, node].map((program) => versionOf(program, '--version'))
    say([...told, versionOf(join(companions, 'pgbackrest'), 'version')].join(', '))
    const PATH = [dirname(node), companions, process.env['PATH']].join(delimiter)
    return { node, env: { PATH, PGBIN: postgres, PG_BIN: postgres, ETCD: etcd } }
  })
}

function firstPostgres([major, otherwise]: Versions['postgres']): string {
  if (otherwise === undefined) return postgresBin(major)
  const first = attempt(() => postgresBin(major))
  if ('found' in first) return first.found
  say(`no PostgreSQL ${major} here, so ${otherwise}: ${first.missing}`)
  return postgresBin(otherwise)
}

/** @throws when the program does not run here */
function versionOf(program: string, word: string): string {
  return `${basename(program)} ${/\d+(\.\d+)*\w*/.exec(output(program, [word]))?.[0]}`
}
