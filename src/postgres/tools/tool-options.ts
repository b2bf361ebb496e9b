import { isObject, type Json } from '../../cluster/text/json.ts'
import { isTruthy, textForm } from '../../cluster/text/values.ts'
import type { ToolOptions } from '../../config/types.ts'
import { splitShellWords } from './shell-words.ts'

/** The user's options for one of PostgreSQL's tools as arguments, and what was wrong with those left out. */
export interface ToolArguments {
  readonly args: readonly string[]
  readonly problems: readonly string[]
}

/**
 * Reads `bootstrap.initdb`, `postgresql.basebackup` and `postgresql.rewind` (spec postgres.md 5.3, configuration.md 3.12).
 * @param major version of the tool, where it matters
 */
export function toolArguments(tool: keyof typeof FORBIDDEN, options: ToolOptions, major = 0): ToolArguments {
  const args: string[] = []
  const problems: string[] = []
  const add = (written: string, value: string | null): void => {
    const name = written.replace(/^--/, '')
    if (name.startsWith('-')) problems.push(`${name} option for ${tool}: its long name is expected, without dashes`)
    else if (!isAllowed(tool, name, value, major))
      problems.push(`${tool} option ${name} is refused: it conflicts with how the agent runs the tool`)
    else args.push(value === null ? `--${name}` : `--${name}=${unquoted(value)}`)
  }
  /** Users write an option as `name`, `--name` or `name=value`. */
  const addText = (item: string): void => {
    const at = item.indexOf('=')
    if (at < 0) add(item, null)
    else add(item.slice(0, at), item.slice(at + 1))
  }
  if (Array.isArray(options)) {
    for (const item of options as readonly Json[]) {
      // YAML parses `- # comment` as null.
      if (item === null) continue
      const pairs = isObject(item) ? Object.entries(item) : []
      const [pair] = pairs
      if (typeof item === 'string') addText(item)
      else if (pair && pairs.length === 1 && isText(pair[1])) add(pair[0], textForm(pair[1]))
      else if (pair && pairs.length === 1 && pair[1] === true) add(pair[0], null)
      else
        problems.push(
          `${tool} option ${textForm(item)} is refused: expected a name, or one name with a text as its value`,
        )
    }
  } else if (isObject(options)) {
    for (const [name, value] of Object.entries(options))
      if (name !== '' && isTruthy(value)) add(name, value === true ? null : textForm(value))
  } else if (isTruthy(options)) {
    problems.push(`${tool} options are refused: expected a list or a mapping`)
  }
  return { args, problems }
}

/** Numbers are taken as their text: people write `max-rate: 100`. */
function isText(value: Json): boolean {
  return typeof value === 'string' || typeof value === 'number'
}

/** A value that is one fully quoted word loses its quotes: it is one argument anyway. */
function unquoted(value: string): string {
  if (!/^(['"])[^]*\1$/.test(value)) return value
  const split = splitShellWords(value)
  return split.kind === 'words' && split.words.length === 1 ? (split.words[0] ?? value) : value
}

const FORBIDDEN = {
  initdb: 'pgdata nosync pwfile sync-only version',
  basebackup: 'pgdata format wal-method xlog-method gzip version dbname host port username password',
  pg_rewind:
    'target-pgdata source-pgdata source-server write-recovery-conf dry-run restore-target-wal config-file no-ensure-shutdown version help',
} as const

function isAllowed(tool: keyof typeof FORBIDDEN, name: string, value: string | null, major: number): boolean {
  // Server-side compression (15 and later) still leaves a plain data directory here. No other form does, except `none`.
  if (tool === 'basebackup' && name === 'compress') return major >= 150000 && /^(?:server|none$)/.test(value ?? '')
  return !FORBIDDEN[tool].split(' ').includes(name)
}
