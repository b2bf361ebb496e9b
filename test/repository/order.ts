import { dirname, join } from 'node:path'
import { importsOf, type Violation } from './rooms.ts'

/** A folder or file below an ordered folder, or a group of them that may import each other. */
type Place = string | readonly string[]

/** The places of src/ha that know no duty, from the lowest up. */
const BELOW_DUTIES: readonly Place[] = [
  // What every other part builds on.
  ['state', 'memory.ts', 'world.ts', 'alarm.ts', 'mutex.ts', 'messages.ts'],
  ['long-action.ts', 'local-server.ts', 'waiting.ts'],
  // Facts and rules.
  'situation/situation.ts',
  'leadership/facts',
  'leadership/rules',
  'upstream.ts',
  'data',
  // Mechanisms that several duties use.
  'lease',
  'progress',
  'retention',
  'view-loading.ts',
  'leadership/gathering',
  ['sync', 'admission'],
  'member-key.ts',
  'leadership/succession',
  ['lock', 'status.ts'],
  'fast-failover',
]

/** The duties and then the cycle that chooses among them, from the lowest up. */
const DUTIES: readonly Place[] = [
  'recovery',
  'rebuild',
  'demotion',
  'leadership',
  'requests',
  'promotion',
  'failures',
  ['bootstrap', 'site'],
  'leader.ts',
  'situation',
  ['cycle.ts', 'loop.ts', 'create.ts'],
  'testing',
]

/** The places of src/postgres that read and prepare a server, from the lowest up. */
const BELOW_OPERATIONS: readonly Place[] = [
  // Decisions and helpers.
  'core',
  ['files.ts', 'parameters.ts', 'version.ts', 'control-data.ts'],
  // Processes, sessions and programs.
  'server-log',
  ['processes', 'data-lock.ts'],
  'connection',
  'tools',
  // The files of the data directory.
  ['unfinished-work.ts', 'marked-data.ts', 'upgrade-folder.ts'],
  'context.ts',
  'data-change',
  'wal',
  'data-directory.ts',
  'former-primary',
  // The running server.
  'sessions',
  'restore-command',
  'configuration',
]

/** The operations that the agent asks for and then their assembly, from the lowest up. */
const OPERATIONS: readonly Place[] = [
  'lifecycle',
  ['bootstrap', 'bootstrap-marker.ts'],
  'clone',
  'diverged',
  'rewind',
  'slots',
  'wal-space',
  'monitoring',
  'warm',
  'postgres.ts',
]

/** Each folder whose parts have an order, with its lower and its upper layer. */
export const ORDERS: Readonly<Record<string, readonly (readonly Place[])[]>> = {
  'src/ha': [BELOW_DUTIES, DUTIES],
  'src/postgres': [BELOW_OPERATIONS, OPERATIONS],
}

export const PARTS = Object.entries(ORDERS).flatMap(([folder, layers]) =>
  layers
    .flatMap((places, layer) => places.map((place) => ({ place, layer })))
    .flatMap(({ place, layer }, rank) =>
      [place].flat().map((name) => ({ folder, path: `${folder}/${name}`, layer, rank })),
    ),
)

/**
 * Returns every import of a source that goes against the order of its folder. An `import type` may point upwards,
 * because shared state and contexts name the parts that they hold. But the lower layer may import nothing from the
 * upper one, not even a type.
 */
export function orderViolations(file: string, source: string): readonly Violation[] {
  const own = partOf(file)
  if (!own) return [{ file, line: 1, imports: '', because: 'this file has no place in test/repository/order.ts' }]
  return importsOf(source).flatMap(({ line, specifier, isType }) => {
    const target = specifier.startsWith('.') ? partOf(join(dirname(file), specifier)) : undefined
    if (target?.folder !== own.folder || target.rank <= own.rank) return []
    if (isType && target.layer === own.layer) return []
    const because = `${own.path} may not import from ${target.path}, which is above it in test/repository/order.ts`
    return [{ file, line, imports: specifier, because }]
  })
}

/** The innermost part that contains a file. */
function partOf(file: string): (typeof PARTS)[number] | undefined {
  const around = PARTS.filter(({ path }) => file === path || file.startsWith(`${path}/`))
  return around.sort((a, b) => b.path.length - a.path.length)[0]
}
