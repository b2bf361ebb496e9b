import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { askCopy, type CopyPlace, stopCopy } from '../../backup/copy.ts'
import { runTool, type ToolOutcome } from '../../backup/tool.ts'
import { isObject, type JsonObject, parseJson } from '../../cluster/json.ts'
import { inOneLine, textForm } from '../../cluster/values.ts'
import type { Installation } from '../check/target.ts'

export interface Conversion {
  /** The copy under the old version: it runs, and takes connections. Its files are used up. */
  readonly old: CopyPlace
  readonly target: Installation
  /** Where the new version gets its data. */
  readonly dataDir: string
}

/** `superuser`: who made the old cluster, and so the new one. */
export type Converted =
  | { readonly kind: 'converted'; readonly superuser: string }
  | { readonly kind: 'failed'; readonly reason: string }

const DAY_MS = 86_400_000
const MESSAGE_MAX = 400

/** What `initdb` has to be told, so that the new cluster is like the old one. */
const LIKENESS = `SELECT json_build_object(
  'owner', (SELECT rolname FROM pg_catalog.pg_roles WHERE oid = 10),
  'checksums', current_setting('data_checksums'),
  'segment', (SELECT bytes_per_wal_segment / 1048576 FROM pg_catalog.pg_control_init()),
  'encoding', pg_catalog.pg_encoding_to_char(encoding),
  'database', to_json(pg_database.*))
  FROM pg_catalog.pg_database WHERE datname = 'template0'`

/** Turns the copy of a server into one of the new major version, by links to the same files. */
export async function convert(
  { old, target, dataDir }: Conversion,
  user: string,
  signal: AbortSignal,
): Promise<Converted> {
  const told = await askCopy(old, user, LIKENESS, signal)
  const likeness = 'rows' in told ? parseJson(told.rows.join('')) : undefined
  if (!isObject(likeness)) return failed('problem' in told ? told.problem : 'the copy does not say how it was made')
  const superuser = textForm(likeness['owner'] ?? '')
  if (!(await stopCopy(old, 'fast'))) return failed(`the copy in ${old.dataDir} does not stop`)
  const run = (program: string, ...args: readonly string[]): Promise<ToolOutcome> =>
    runTool([join(target.binDir, program), ...args], { limitMs: DAY_MS, signal, env: { LC_ALL: 'C' } })
  const made = await run('initdb', '-D', dataDir, '-U', superuser, '-A', 'trust', ...initdbOptions(likeness, target))
  if (made.kind === 'failed') return failed(`initdb: ${made.reason}`)
  const folders = ['-b', old.binDir, '-B', target.binDir, '-d', old.dataDir, '-D', dataDir]
  // It writes into the folder in which it runs, and its sockets need a short path.
  const argv = [join(target.binDir, 'pg_upgrade'), ...folders, '-U', superuser, '--link', '-s', old.socketDir]
  const words = ['sh', '-c', 'cd "$0" && exec "$@" 2>&1', old.socketDir, ...argv]
  const upgraded = await runTool(words, { limitMs: DAY_MS, signal, env: { LC_ALL: 'C' } })
  if (upgraded.kind === 'done') return { kind: 'converted', superuser }
  return failed(
    `pg_upgrade: ${(await firstError([join(dataDir, 'pg_upgrade_output.d'), old.socketDir])) ?? upgraded.reason}`,
  )
}

function initdbOptions(likeness: JsonObject, { major }: Installation): readonly string[] {
  const database = isObject(likeness['database']) ? likeness['database'] : {}
  const { datcollate, datctype, datlocprovider, datlocale, daticulocale } = database
  const provider = datlocprovider === 'i' ? 'icu' : datlocprovider === 'b' ? 'builtin' : 'libc'
  const locale = datlocale ?? daticulocale
  const hasChecksums = likeness['checksums'] === 'on'
  return [
    '--no-sync',
    `--encoding=${textForm(likeness['encoding'] ?? '')}`,
    `--lc-collate=${textForm(datcollate ?? '')}`,
    `--lc-ctype=${textForm(datctype ?? '')}`,
    `--wal-segsize=${textForm(likeness['segment'] ?? '')}`,
    ...(provider === 'libc' ? [] : [`--locale-provider=${provider}`, `--${provider}-locale=${textForm(locale ?? '')}`]),
    // From 18 on they are there unless one says otherwise.
    ...(hasChecksums ? ['--data-checksums'] : major >= 18 ? ['--no-data-checksums'] : []),
  ]
}

/** pg_upgrade itself only says in which of many files the reason is. */
async function firstError(folders: readonly string[]): Promise<string | null> {
  for (const folder of folders) {
    const names = await readdir(folder, { recursive: true }).catch(() => [])
    for (const name of names.filter((one) => /\.(log|txt)$/.test(one)).sort()) {
      const text = await readFile(join(folder, name), 'utf8').catch(() => '')
      const line = text.split('\n').find((one) => /\b(ERROR|FATAL):/.test(one))
      if (line !== undefined) return inOneLine(line.trim(), MESSAGE_MAX)
    }
  }
  return null
}

function failed(reason: string): Converted {
  return { kind: 'failed', reason }
}
