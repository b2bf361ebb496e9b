// The validation of the settings that name PostgreSQL's programs and its data directory. These checks look at the host, through `world`, which reads
// files and runs programs. `document` is the whole configuration file. A check returns its findings, and `wrong` makes a list of one.

import { join } from 'node:path'
import { tooOld } from '../../cluster/supported-server.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { isTruthy, textForm } from '../../cluster/text/values.ts'
import { type Check, type Context, type Issue, issue, wrong } from './check.ts'

const PROGRAMS = ['pg_ctl', 'initdb', 'pg_controldata', 'pg_basebackup', 'postgres', 'pg_isready']

/** Where PostgreSQL's programs are, and an alternative name for each, as the document says. */
function binaries(document: JsonObject): { readonly directory: string; readonly names: JsonObject } {
  const postgresql = isObject(document['postgresql']) ? document['postgresql'] : {}
  const names = postgresql['bin_name']
  const directory = postgresql['bin_dir']
  return { directory: isTruthy(directory) ? textForm(directory) : '', names: isObject(names) ? names : {} }
}

function programName(names: JsonObject, program: string): string {
  return isTruthy(names[program]) ? textForm(names[program]) : program
}

/** Checks that the value names an executable program. */
export const binary: Check = async (value, { world, document }) => {
  if (typeof value !== 'string') return [issue(value, 'is not a string', 'type')]
  if (value === '') return wrong(value, 'is an empty string')
  const { directory } = binaries(document)
  const found = await world.findExecutable(value, directory)
  return found === null ? wrong(value, `does not contain '${value}' in '${directory || '$PATH'}'`) : []
}

/** Checks that `bin_dir` holds PostgreSQL's programs. If the setting is an empty string, they must be in PATH. */
export const binDir: Check = async (value, context) => {
  const { world, document } = context
  if (typeof value !== 'string') return [issue(value, 'is not a string', 'type')]
  if (value !== '') {
    const kind = await world.kind(value)
    if (kind === 'missing') return wrong(value, `Directory '${value}' does not exist.`)
    if (kind !== 'directory') return wrong(value, `'${value}' is not a directory.`)
  }
  const { names } = binaries(document)
  const found: Issue[] = []
  for (const program of PROGRAMS) {
    const name = programName(names, program)
    if ((await world.findExecutable(name, value)) === null)
      found.push(...wrong(value, `does not contain '${name}' in '${value || '$PATH'}'`))
  }
  const refusal = tooOld('its postgres', (await programVersion(context)) ?? '')
  return refusal === null ? found : [...found, ...wrong(value, refusal)]
}

/** Checks that PostgreSQL can start on the data directory, or that the directory is empty or absent. */
export const dataDir: Check = async (value, context) => {
  if (typeof value !== 'string') return [issue(value, 'is not a string', 'type')]
  const complaint = value === '' ? 'is an empty string' : complaintAbout(await contentAt(value, context))
  return complaint === null ? [] : wrong(value, complaint)
}

/** What the agent would find at `data_dir`. */
type Content =
  | { readonly kind: 'nothing' | 'no directory' | 'other files' }
  | { readonly kind: 'cluster'; readonly major: string; readonly installed: string | null; readonly hasWal: boolean }

async function contentAt(path: string, context: Context): Promise<Content> {
  const { world } = context
  const kind = await world.kind(path)
  if (kind !== 'directory') return { kind: kind === 'missing' ? 'nothing' : 'no directory' }
  const major = (await world.read(join(path, 'PG_VERSION')))?.trim()
  if (major !== undefined) {
    const [installed, wal] = await Promise.all([programVersion(context), world.kind(join(path, 'pg_wal'))])
    return { kind: 'cluster', major, installed, hasWal: wal === 'directory' }
  }
  // A new file system has `lost+found`, and may have hidden files.
  const isUsed = (await world.entries(path)).some((name) => name !== 'lost+found' && !name.startsWith('.'))
  return { kind: isUsed ? 'other files' : 'nothing' }
}

/** Returns why PostgreSQL cannot use a directory with this content, or `null`. The texts must stay stable, because deployment scripts match them. */
function complaintAbout(content: Content): string | null {
  switch (content.kind) {
    case 'nothing':
      return null
    case 'no directory':
      return 'is not a directory'
    case 'other files':
      return "doesn't look like a valid data directory"
    case 'cluster': {
      const { major, installed, hasWal } = content
      // An unsupported version comes first, because it explains the other two complaints. `installed` is the major version of the program `postgres`.
      // If that is unknown, it counts as matching, because the check of `bin_dir` reports a missing program.
      const obstacles = [
        tooOld('it', major),
        hasWal ? null : `data dir for the cluster is not empty, but doesn't contain "pg_wal" directory`,
        (installed ?? major) === major
          ? null
          : `data_dir directory postgresql version (${major}) doesn't match with 'postgres --version' output (${installed})`,
      ]
      return obstacles.find((text) => text !== null) ?? null
    }
  }
}

/** Returns the major version as `PG_VERSION` spells it, or `null` if the program cannot be run. */
async function programVersion({ world, document }: Context): Promise<string | null> {
  const { directory, names } = binaries(document)
  const program = await world.findExecutable(programName(names, 'postgres'), directory)
  const printed = program === null ? null : await world.versionOf(program)
  return /\d+/.exec(printed ?? '')?.[0] ?? null
}
