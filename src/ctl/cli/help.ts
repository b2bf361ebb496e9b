// Formats the usage line and the `--help` pages of `matriarchctl`.

import { wrap } from '../../terminal/width.ts'
import type { Arguments, Option, Options } from './command.ts'

const WIDTH = 80
const HELP_OPTION: Option<unknown> = {
  names: ['--help'],
  metavar: null,
  help: 'Show this message and exit.',
  read: () => undefined,
}

/** `Usage: matriarchctl list [OPTIONS] [CLUSTER_NAMES]...` */
export function usageLine(program: string, command: string | null, declared: Arguments): string {
  if (command === null) return `Usage: ${program} [OPTIONS] COMMAND [ARGS]...`
  const shown = Object.values(declared).map(({ metavar, kind }) => {
    if (kind === 'required') return metavar
    return kind === 'optional' ? `[${metavar}]` : `[${metavar}]...`
  })
  return ['Usage:', program, command, '[OPTIONS]', ...shown].join(' ')
}

export function commandHelp(usage: string, description: string, options: Options): string {
  return `${usage}\n\n${wrapped(description, 2)}\n\n${optionList(options)}`
}

/** The main help page. `TASKS` groups the commands under headings, and all groups share one column width. */
export function programHelp(
  usage: string,
  description: string,
  options: Options,
  summaryOf: (command: string) => string,
): string {
  const left = leftColumnWidth(Object.values(TASKS).flat())
  const rowOf = (name: string) => [name, summaryOf(name)] as const
  const groups = Object.entries(TASKS).map(([task, names]) => `${task}:\n${columns(names.map(rowOf), left)}`)
  return [`${usage}\n\n${wrapped(description, 2)}\n`, ...groups, optionList(options)].join('\n')
}

function optionList(options: Options): string {
  return `Options:\n${columns(optionRows(options))}`
}

/** Returns the spelling and the help text of each option. */
export function optionRows(options: Options): readonly (readonly [string, string])[] {
  return [...Object.values(options), HELP_OPTION].map((option) => {
    const names = [...option.names].sort((a, b) => dashes(a) - dashes(b)).join(', ')
    return [option.metavar === null ? names : `${names} ${option.metavar}`, option.help]
  })
}

function dashes(name: string): number {
  return name.startsWith('--') ? 2 : 1
}

function leftColumnWidth(names: readonly string[]): number {
  return Math.min(32, Math.max(...names.map((name) => name.length)) + 4)
}

/** Two columns; a left cell that is too long gets a line of its own. */
function columns(
  rows: readonly (readonly [string, string])[],
  left = leftColumnWidth(rows.map(([name]) => name)),
): string {
  return rows
    .map(([name, help]) => {
      const text = wrapped(help, left)
      return name.length + 4 > left ? `  ${name}\n${text}\n` : `  ${name}`.padEnd(left) + text.slice(left) + '\n'
    })
    .join('')
}

function wrapped(text: string, indent: number): string {
  return wrap(text.replace(/\s+/g, ' '), WIDTH - indent, ' '.repeat(indent)).join('\n')
}

/** The commands by task, in the order of `--help`. What a DBA needs when paged comes first. */
export const TASKS: Readonly<Record<string, readonly string[]>> = {
  'Find out what is wrong': ['status', 'why', 'doctor', 'list', 'topology', 'history', 'dashboard', 'report'],
  'Move the primary': ['switchover', 'failover', 'drill'],
  Maintain: ['restart', 'reload', 'pause', 'resume', 'flush', 'reinit', 'upgrade'],
  Configure: ['show-config', 'edit-config', 'provision', 'certificates', 'router-login'],
  'Back up and recover': ['backups', 'restore', 'dropped-tables', 'clone', 'dump-missing', 'recover'],
  'Add or remove hosts and clusters': ['member', 'raft', 'bootstrap', 'migrate', 'remove'],
  'Run two sites': ['admit-site', 'swap-clusters', 'promote-cluster', 'demote-cluster'],
  'Connect and script': ['dsn', 'query', 'version', 'completion'],
}
