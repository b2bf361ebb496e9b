import { dirname, join, normalize } from 'node:path'

/** A room is a folder of src/, or a top-level folder beside it. */
export interface RoomRule {
  /** Rooms it may import from, besides itself. */
  readonly rooms: readonly string[]
  /** Single files of other rooms, below src/. */
  readonly files?: readonly string[]
  /** Packages and built-in modules its sources may import; `node:` stands for all built-in modules. */
  readonly packages: readonly string[]
}

/** Schemas do no I/O, so even the pure rooms declare their documents with them. */
const PACKAGES_OF_ALL = ['valibot']
const PURE = ['cluster', 'ports']
/** The parts of raft that do no I/O. */
const RAFT = ['raft/core', 'raft/kv', 'raft/replica']
const BORDER = ['cluster', 'ports', 'files', 'config', 'http', 'log']

/**
 * What each folder (room) may import. Imports go only from higher to lower layers. The pure rooms, which import no built-in module, run in the
 * simulator. Adapters never import each other, and only agent/ imports them all.
 */
export const ROOMS: Readonly<Record<string, RoomRule>> = {
  // This room gives croner each time, and starts none of its timers.
  'src/cluster': { rooms: [], packages: ['croner'] },
  'src/ports': { rooms: ['cluster'], packages: [] },
  'src/files': { rooms: [], packages: ['node:'] },
  'src/config': {
    rooms: [...PURE, 'files'],
    files: ['system/own-addresses.ts'],
    packages: ['node:', 'yaml', 'fastest-levenshtein'],
  },
  'src/http': { rooms: PURE, packages: ['node:'] },
  'src/log': { rooms: [...PURE, 'files', 'config'], packages: ['node:'] },
  'src/system': { rooms: [...PURE, 'config'], packages: ['node:', '@peculiar/x509', 'reflect-metadata'] },
  'src/ha': { rooms: PURE, packages: [] },
  'src/citus': { rooms: PURE, packages: [] },
  'src/diagnostics': {
    rooms: [...PURE, 'raft/core'],
    files: ['outcome.ts', 'caught-up.ts', 'hindrances.ts'].map((file) => `ha/leadership/succession/${file}`),
    packages: [],
  },
  'src/dashboard': { rooms: [...PURE, 'diagnostics'], packages: ['preact', 'preact/hooks'] },
  'src/raft/core': { rooms: PURE, packages: [] },
  'src/raft/kv': { rooms: PURE, packages: [] },
  'src/raft/replica': { rooms: [...PURE, 'raft/core', 'raft/kv'], packages: [] },
  'src/raft': { rooms: [...PURE, 'files', ...RAFT], files: ['system/own-addresses.ts'], packages: ['node:'] },
  'src/kubernetes': { rooms: BORDER, packages: ['node:'] },
  'src/pg-tools': { rooms: [...PURE, 'files', 'system'], packages: ['node:'] },
  'src/report': { rooms: ['cluster'], packages: ['node:'] },
  'src/terminal': { rooms: PURE, packages: ['get-east-asian-width'] },
  'src/dcs/tree': { rooms: PURE, packages: [] },
  'src/dcs/zookeeper/wire': { rooms: [...PURE, 'http'], packages: ['node:'] },
  'src/dcs': {
    rooms: [...BORDER, 'kubernetes', 'dcs/tree', 'dcs/zookeeper/wire', 'raft', ...RAFT],
    packages: ['node:'],
  },
  'src/pg-client': { rooms: ['cluster'], packages: ['node:', 'pg', '@mongodb-js/saslprep'] },
  'src/postgres/core': { rooms: PURE, packages: [] },
  'src/postgres': {
    rooms: [...BORDER, 'postgres/core', 'pg-client', 'pg-tools'],
    files: ['system/priority.ts', 'system/own-addresses.ts'],
    packages: ['node:', 'pg'],
  },
  'src/backup/core': { rooms: PURE, packages: [] },
  'src/backup': { rooms: [...PURE, 'files', 'pg-tools', 'backup/core'], packages: ['node:'] },
  'src/upgrade/core': { rooms: PURE, packages: [] },
  'src/upgrade': { rooms: [...PURE, 'files', 'pg-tools', 'upgrade/core'], packages: ['node:'] },
  'src/peers': { rooms: BORDER, packages: ['node:'] },
  'src/fence': { rooms: BORDER, files: ['system/priority.ts'], packages: ['node:', 'koffi'] },
  'src/client': { rooms: [], packages: ['node:'] },
  'src/api': {
    rooms: [...BORDER, 'diagnostics'],
    files: ['ha/leadership/succession/caught-up.ts'],
    packages: ['node:'],
  },
  // `observe` may import no adapter and no built-in module, so it reaches only what `ports/observer.ts` offers. From `api` it uses only the handlers
  // that change nothing.
  'src/observe': {
    rooms: [...PURE, 'diagnostics', 'api'],
    files: ['ha/leadership/succession/preview.ts', 'ha/fast-failover/timing.ts', 'peers/status.ts'],
    packages: [],
  },
  // From `ha`, matriarchctl uses only the pure rules that foretell an election.
  'src/ctl': {
    rooms: [
      ...BORDER,
      'diagnostics',
      'ha',
      'system',
      'dcs',
      'dcs/tree',
      'pg-client',
      'terminal',
      'report',
      'postgres',
      'postgres/core',
      'pg-tools',
      'backup',
      'backup/core',
      'upgrade',
      'upgrade/core',
      'raft',
      ...RAFT,
    ],
    packages: ['node:', 'commander', 'diff', 'pg', 'postgres-array'],
  },
  'src/agent': {
    rooms: [
      ...BORDER,
      'diagnostics',
      'system',
      'ha',
      'dcs',
      'dcs/tree',
      'postgres',
      'pg-tools',
      'backup',
      'citus',
      'upgrade',
      'upgrade/core',
      'peers',
      'fence',
      'raft',
      ...RAFT,
      'api',
      'observe',
    ],
    packages: ['node:', 'koffi'],
  },
  'src/router/core': { rooms: PURE, packages: [] },
  'src/router': { rooms: [...BORDER, 'system', 'pg-client', 'router/core'], packages: ['node:', 'pg'] },
  'src/operator/core': { rooms: [...PURE, 'upgrade/core'], packages: ['kubernetes-types/', '@valibot/to-json-schema'] },
  'src/operator': {
    rooms: [...BORDER, 'system', 'client', 'kubernetes', 'pg-client', 'postgres', 'upgrade/core', 'operator/core'],
    packages: ['node:', 'pg'],
  },
  'src/kubectl': {
    rooms: [...PURE, 'system', 'http', 'terminal', 'report', 'diagnostics', 'operator/core'],
    packages: ['node:'],
  },
  'src/image': {
    rooms: [...BORDER, 'pg-tools', 'backup', 'backup/core', 'system', 'kubernetes', 'pg-client'],
    files: ['postgres/bootstrap/roles.ts', 'postgres/bootstrap/scram.ts'],
    packages: ['node:'],
  },
  // The contract tests need the harness, because they run on real servers as well as on simulated ones.
  'test/simulation/pg/contract': { rooms: [...PURE, 'test/simulation', 'test/harness'], packages: ['node:'] },
  // From `agent` and `ctl`, the simulator uses only parts that do no I/O, such as the name check and the journal.
  'test/simulation': {
    rooms: [
      ...PURE,
      'diagnostics',
      'agent',
      'postgres/core',
      'upgrade',
      'upgrade/core',
      'router/core',
      'ha',
      'dcs/tree',
      'raft',
      ...RAFT,
    ],
    files: ['ctl/recovery/new-group.ts'],
    packages: ['node:'],
  },
  // The harness needs our Raft client to inspect the embedded store, and our ZooKeeper client because it has no other.
  // It needs `fence` to remove the files of lease guards whose agents were killed.
  'test/harness': {
    rooms: [...PURE, 'system', 'raft', 'fence', 'dcs/zookeeper/wire', 'scripts/provision'],
    // The demo and the benchmarks write and check as `matriarchctl drill` does.
    files: ['drill/checker', 'drill/record', 'drill/table', 'drill/writers', 'sql/client', 'sql/pg-client'].map(
      (name) => `ctl/${name}.ts`,
    ),
    packages: ['node:', 'pg', 'yaml'],
  },
  'scripts/provision': { rooms: [], packages: ['node:'] },
  // Its own imports are not checked.
  'test/support': { rooms: [], packages: ['node:'] },
  'scripts/extension': { rooms: ['scripts/provision'], packages: ['node:'] },
  'test/harness/demo': { rooms: ['test/harness', 'system'], files: ['ctl/drill/checker.ts'], packages: ['node:'] },
  // The chaos tests need `diagnostics` to read the answers of `status` and the journals, which they check, and `bench` for its load.
  'test/chaos': {
    rooms: [...PURE, 'diagnostics', 'test/harness', 'test/simulation', 'test/support', 'bench', 'system', 'fence'],
    packages: ['node:', 'yaml'],
  },
  'test/security': { rooms: ['test/harness', 'test/simulation', 'fence'], packages: ['node:'] },
  'test/nodes': { rooms: ['test/harness', 'scripts/provision', 'system', 'fence'], packages: ['node:', 'yaml'] },
  'bench/nodes': { rooms: ['bench', 'test/harness', 'test/nodes', 'test/simulation', 'system'], packages: ['node:'] },
  'bench/large': {
    rooms: ['bench', 'test/harness', 'test/chaos', 'test/support', 'scripts/provision', 'system'],
    packages: ['node:'],
  },
  packaging: { rooms: ['cluster', 'ctl', 'agent'], packages: ['node:'] },
  'bench/gray': {
    rooms: ['test/harness', 'test/chaos', 'system'],
    files: ['ctl/drill/checker.ts'],
    packages: ['node:'],
  },
  bench: {
    rooms: ['test/harness', 'test/chaos', 'test/simulation', ...BORDER, 'system', 'api', 'ha'],
    files: ['ctl/drill/checker.ts', 'ctl/drill/record.ts'],
    packages: ['node:'],
  },
}

/** What tests may import on top of what their room may. */
const TEST_PACKAGES = ['node:', 'fast-check', 'yaml', 'pg', '@valibot/to-json-schema']

export interface Violation {
  readonly file: string
  readonly line: number
  readonly imports: string
  readonly because: string
}

/** Returns the innermost room that contains a file, or `null` if none does. The path is relative to the repository's root. */
export function roomOf(file: string): string | null {
  const names = Object.keys(ROOMS).filter((name) => file.startsWith(`${name}/`))
  return names.sort((a, b) => b.length - a.length)[0] ?? null
}

/** @returns every import of one file that its room does not allow */
export function violations(file: string, source: string): readonly Violation[] {
  const room = roomOf(file)
  const rule = room === null ? null : ROOMS[room]
  if (room === null || !rule) {
    return file.startsWith('src/') ? [{ file, line: 1, imports: '', because: 'this folder is no room' }] : []
  }
  return importsOf(source).flatMap(({ line, specifier }) => {
    const because = refusal(file, room, rule, specifier)
    return because === null ? [] : [{ file, line, imports: specifier, because }]
  })
}

/** Import cycles among these files, type imports and dynamic imports included. Empty only if there is none. */
export function importCycles(sources: ReadonlyMap<string, string>): readonly string[] {
  const cycles: string[] = []
  const visited = new Set<string>()
  const visit = (file: string, path: readonly string[]): void => {
    if (path.includes(file)) cycles.push([...path.slice(path.indexOf(file)), file].join(' > '))
    if (visited.has(file)) return
    visited.add(file)
    for (const { specifier } of importsOf(sources.get(file) ?? ''))
      if (specifier.startsWith('.')) visit(join(dirname(file), specifier), [...path, file])
  }
  for (const file of sources.keys()) visit(file, [])
  return cycles
}

function refusal(file: string, room: string, rule: RoomRule, specifier: string): string | null {
  if (!specifier.startsWith('.')) {
    const allowed = [...rule.packages, ...PACKAGES_OF_ALL, ...(file.endsWith('.test.ts') ? TEST_PACKAGES : [])]
    const named = allowed.some((name) => specifier === name || (/[:/]$/.test(name) && specifier.startsWith(name)))
    return named ? null : `${room}/ may not import ${specifier}`
  }
  if (!specifier.endsWith('.ts')) return 'imports of own files end in .ts'
  const path = normalize(join(dirname(file), specifier))
  if (file.endsWith('.test.ts') && /^(?:test\/support|src\/system)\//.test(path)) return null
  if (rule.files?.some((one) => path === `src/${one}`)) return null
  const target = roomOf(path)
  if (target === room || (target !== null && rule.rooms.includes(target.replace(/^src\//, '')))) return null
  return `${room}/ may not import from ${target ?? 'outside the rooms'}/`
}

/** Lists what a source imports or re-exports, including dynamic imports. An import statement inside a comment would be listed too. */
export function importsOf(source: string): readonly { line: number; specifier: string; isType: boolean }[] {
  const pattern =
    /^\s*(?:import|export)\b[^'"`;]*?from\s*['"]([^'"]+)['"]|^\s*import\s*['"]([^'"]+)['"]|\b(?:import|require)\(\s*['"]([^'"]+)['"]/gm
  return [...source.matchAll(pattern)].map((match) => ({
    line: source.slice(0, match.index).split('\n').length,
    specifier: match[1] ?? match[2] ?? match[3] ?? '',
    isType: /^\s*(?:import|export) type\b/.test(match[0]),
  }))
}
