import { existsSync } from 'node:fs'
import { readFile, readlink } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { JsonObject } from '../cluster/text/json.ts'
import { isAlwaysTaken, type ServerSetting } from '../config/generated.ts'
import { SERVER_SETTINGS } from '../postgres/monitoring/server-settings.ts'

/** What a running server cannot be asked, or does not tell: a text for the operator. */
export class UnknownServerError extends Error {}

export const SETTINGS = `SELECT name, shown AS value, source, context, category FROM ${SERVER_SETTINGS} s ORDER BY name`
const SOURCES = ['configuration file', 'command line', 'environment variable']

export function settingsIn(rows: readonly JsonObject[]): readonly ServerSetting[] {
  return rows.flatMap(({ name, value, source, context, category }) => {
    if (typeof name !== 'string' || typeof value !== 'string') return []
    const isSet =
      context !== 'internal' &&
      SOURCES.some((one) => one === source) &&
      category !== 'Write-Ahead Log / Recovery Target' &&
      value !== '(disabled)'
    return isSet || isAlwaysTaken(name) ? [{ name, value }] : []
  })
}

const RULES = ['local', 'host', 'hostssl', 'hostnossl', 'hostgssenc', 'hostnogssenc']
const INCLUDES = ['include', 'include_if_exists', 'include_dir']

export async function accessRules(path: string, version: number): Promise<string[]> {
  const words = version >= 160000 ? [...RULES, ...INCLUDES] : RULES
  const lines = await linesOf(path, 'pg_hba.conf')
  return lines.filter((line) => words.includes(line.split(/\s+/)[0] ?? ''))
}

export async function identMaps(path: string): Promise<string[]> {
  return (await linesOf(path, 'pg_ident.conf')).filter((line) => !line.startsWith('#'))
}

/** PostgreSQL does without this file. */
export async function hostLines(path: string): Promise<string[]> {
  return existsSync(path) ? (await linesOf(path, 'pg_hosts.conf')).filter((line) => !line.startsWith('#')) : []
}

async function linesOf(path: string, name: string): Promise<string[]> {
  const text = await readFile(path, 'utf8').catch((error: Error) => {
    throw new UnknownServerError(`Failed to read ${name}: ${error.message}`)
  })
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '')
}

export async function binDirOf(dataDir: string): Promise<string> {
  const text = await readFile(join(dataDir, 'postmaster.pid'), 'utf8').catch((error: Error) => {
    throw new UnknownServerError(`Error while reading postmaster.pid file: ${error.message}`)
  })
  const pid = Number(text.split('\n')[0])
  if (!Number.isInteger(pid) || pid <= 0)
    throw new UnknownServerError('Failed to obtain postmaster pid from postmaster.pid file')
  const program = await readlink(`/proc/${pid}/exe`).catch(() => {
    throw new UnknownServerError("Obtained postmaster pid doesn't exist.")
  })
  return dirname(program)
}
