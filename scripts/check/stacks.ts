// A stack is the set of versions that a suite runs on. Without one it runs on the machine's own programs.
import { basename, dirname, join } from 'node:path'
import { output } from '../provision/command.ts'
import { companionsBin } from '../provision/companions.ts'
import { otherNode, shippedNode } from '../provision/node.ts'
import { postgresBin, postgresBinWithHeaders } from '../provision/postgres.ts'
import type { Options } from './options.ts'
import { type Environment, say } from './processes.ts'

interface Versions {
  /** A major version. */
  readonly postgres: string
  /** The Debian release of etcd, pgBackRest and PgBouncer. */
  readonly companions: string
  readonly node: () => string
}

const STACKS = {
  // Debian 13 changes these programs only for bug fixes, so an old cache and a new machine test the same versions.
  pinned: { postgres: '17', companions: 'trixie', node: shippedNode },
  newest: { postgres: '18', companions: 'sid', node: shippedNode },
  oldest: { postgres: '12', companions: 'bookworm', node: () => otherNode('20.19.0') },
} as const satisfies Record<string, Versions>

/** Fetches what it takes on first use, and prints the versions. `--pg` and `--node` replace their part of it. */
export function findStack(name: keyof typeof STACKS, options: Options): Required<Environment> {
  const versions: Versions = STACKS[name]
  const node = options.node ? process.execPath : versions.node()
  // The short set on the oldest versions builds no extension.
  const postgres = (name === 'oldest' ? postgresBin : postgresBinWithHeaders)(options.pg ?? versions.postgres)
  const companions = companionsBin(versions.companions)
  const [etcd, pgbouncer] = [join(companions, 'etcd'), join(companions, 'pgbouncer')]
  const told = [join(postgres, 'postgres'), etcd, pgbouncer, node].map((program) => versionOf(program))
  say(`${name} versions: ${[...told, versionOf(join(companions, 'pgbackrest'), 'version')].join(', ')}`)
  return { node, path: [dirname(node), companions], variables: { PGBIN: postgres, PG_BIN: postgres, ETCD: etcd } }
}

/** @throws when the program does not run here */
export function versionOf(program: string, word = '--version'): string {
  return `${basename(program)} ${/\d+(\.\d+)*\w*/.exec(output(program, [word]))?.[0]}`
}
