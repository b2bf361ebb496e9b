// The validation of the settings that name PostgreSQL's programs and its data directory.

import { join } from 'node:path'
import { tooOld } from '../../cluster/supported-server.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { textAt } from '../document-path.ts'
import { type Check, type Context, type Issue, issue, text, wrong } from './check.ts'

const PROGRAMS = ['pg_ctl', 'initdb', 'pg_controldata', 'pg_basebackup', 'postgres', 'pg_isready']

export const configuredBinDir = (document: JsonObject): string => textAt(document, ['postgresql', 'bin_dir'])

/** The name that `bin_name` gives a program, or else its usual one. */
export function programName(document: JsonObject, program: string): string {
  return textAt(document, ['postgresql', 'bin_name', program]) || program
}

/** Checks that the value names an executable program. */
export const binary = text(async (value, { probes, document }) => {
  if (value === '') return 'is an empty string'
  const directory = configuredBinDir(document)
  const found = await probes.findExecutable(value, directory)
  return found === null ? `does not contain '${value}' in '${directory || '$PATH'}'` : null
})

/** Checks that `bin_dir` holds PostgreSQL's programs. If the setting is an empty string, they must be in PATH. */
export const binDir: Check = async (value, context) => {
  const { probes, document } = context
  if (typeof value !== 'string') return [issue(value, 'is not a string', 'type')]
  if (value !== '') {
    const kind = await probes.kind(value)
    if (kind === 'missing') return wrong(value, `Directory '${value}' does not exist.`)
    if (kind !== 'directory') return wrong(value, `'${value}' is not a directory.`)
  }
  const found: Issue[] = []
  for (const program of PROGRAMS) {
    const name = programName(document, program)
    if ((await probes.findExecutable(name, value)) === null)
      found.push(...wrong(value, `does not contain '${name}' in '${value || '$PATH'}'`))
  }
  const refusal = tooOld('its postgres', (await programVersion(context)) ?? '')
  return refusal === null ? found : [...found, ...wrong(value, refusal)]
}

/** Checks that PostgreSQL can start on the data directory, or that the directory is empty or absent. */
export const dataDir = text(async (value, context) =>
  value === '' ? 'is an empty string' : complaintAbout(await contentAt(value, context)),
)

/** What the agent would find at `data_dir`. */
type Content =
  | { readonly kind: 'nothing' | 'no directory' | 'other files' }
  | { readonly kind: 'cluster'; readonly major: string; readonly programMajor: string | null; readonly hasWal: boolean }

async function contentAt(path: string, context: Context): Promise<Content> {
  const { probes } = context
  const kind = await probes.kind(path)
  if (kind !== 'directory') return { kind: kind === 'missing' ? 'nothing' : 'no directory' }
  const major = (await probes.read(join(path, 'PG_VERSION')))?.trim()
  if (major !== undefined) {
    const [programMajor, wal] = await Promise.all([programVersion(context), probes.kind(join(path, 'pg_wal'))])
    return { kind: 'cluster', major, programMajor, hasWal: wal === 'directory' }
  }
  // A new file system has `lost+found`, and may have hidden files.
  const isUsed = (await probes.entries(path)).some((name) => name !== 'lost+found' && !name.startsWith('.'))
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
      const { major, programMajor, hasWal } = content
      // An unsupported version comes first, because it explains the other two complaints. An unknown `programMajor`
      // counts as matching, because the check of `bin_dir` reports a missing program.
      const obstacles = [
        tooOld('it', major),
        hasWal ? null : `data dir for the cluster is not empty, but doesn't contain "pg_wal" directory`,
        (programMajor ?? major) === major
          ? null
          : `data_dir directory postgresql version (${major}) doesn't match with 'postgres --version' output (${programMajor})`,
      ]
      return obstacles.find((obstacle) => obstacle !== null) ?? null
    }
  }
}

/** Returns the major version as `PG_VERSION` spells it, or `null` if the program cannot be run. */
export async function programVersion({
  probes,
  document,
}: Pick<Context, 'probes' | 'document'>): Promise<string | null> {
  const program = await probes.findExecutable(programName(document, 'postgres'), configuredBinDir(document))
  const printed = program === null ? null : await probes.versionOf(program)
  return /\d+/.exec(printed ?? '')?.[0] ?? null
}
