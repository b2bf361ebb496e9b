// What a DBA can see of one server's configuration, without this machine's paths, ports and passwords.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { unwrapRestoreCommand } from '../../../src/postgres/restore-command/wrapper.ts'
import type { Member } from '../../harness/member.ts'

export type Facts = Readonly<Record<string, string>>

export interface Reading {
  readonly startedAt: string
  readonly loadedAt: string
  /** The agent reloads this server's configuration in every cycle, although nothing changes. */
  readonly keepsReloading?: boolean
  /** A setting with PostgreSQL's default value, and any other empty fact, is left out. */
  readonly facts: Facts
}

export interface Surroundings {
  readonly folder: string
  /** The servers' names by their ports. */
  readonly names: ReadonlyMap<number, string>
}

interface PendingRestart {
  readonly pending_restart?: boolean
  readonly pending_restart_reason?: Readonly<Record<string, { readonly old_value: string; readonly new_value: string }>>
}

/** initdb chooses these by the machine. */
const OF_THE_MACHINE = '^(lc_|dynamic_shared_memory_type|TimeZone|log_timezone|DateStyle|default_text_search_config)'

/** pg_settings does not list a parameter such as app.tenant, which no module defines. */
const QUESTION = `
  SELECT pg_postmaster_start_time()::text AS started, pg_conf_load_time()::text AS loaded, json_build_object(
    'role', CASE WHEN pg_is_in_recovery() THEN 'standby' ELSE 'primary' END,
    'streams', (SELECT 'from port=' || sender_port || coalesce(' through slot ' || slot_name, ' without a slot')
                  FROM pg_stat_wal_receiver WHERE status = 'streaming'),
    'pending in pg_settings', (SELECT string_agg(name, ' ' ORDER BY name) FROM pg_settings WHERE pending_restart),
    'errors in files', (SELECT string_agg(DISTINCT coalesce(name, error), ' ') FROM pg_file_settings LEFT JOIN pg_settings USING (name)
                         WHERE error NOT LIKE '%without restarting%' AND context IS DISTINCT FROM 'postmaster'),
    'access rules', (SELECT string_agg(concat_ws(' ', type, database[1], user_name[1], address, auth_method), '; ' ORDER BY line_number)
                       FROM pg_hba_file_rules),
    'app.tenant', current_setting('app.tenant', true)
  ) AS facts, (
    SELECT json_object_agg(name, coalesce(nullif(current_setting(name), ''), '(empty)') ORDER BY name) FROM pg_settings
     WHERE source IN ('configuration file', 'command line') AND setting <> coalesce(boot_val, '') AND name !~ $1
  ) AS settings`

export async function read(member: Member, surroundings: Surroundings): Promise<Reading> {
  const [row = {}] = await member.sql(QUESTION, [OF_THE_MACHINE])
  const settings = row['settings'] as Facts
  const all: Readonly<Record<string, string | null>> = {
    ...(row['facts'] as Facts),
    'pending in REST': await pendingInRest(member),
    'signal files': ['standby.signal', 'recovery.signal']
      .filter((name) => existsSync(join(member.dataDir, name)))
      .join(' '),
    'in postgresql.auto.conf': alteredNames(member),
    ...settings,
    port: settings['port'] === String(member.pgPort) ? null : (settings['port'] ?? '5432'),
    primary_conninfo: keywordsInOrder(settings['primary_conninfo'] ?? ''),
    restore_command: plainCommand(settings['restore_command'] ?? ''),
  }
  const facts = Object.entries(all).flatMap(([name, value]) =>
    value ? [[name, portable(value, surroundings)] as const] : [],
  )
  return { startedAt: String(row['started']), loadedAt: String(row['loaded']), facts: Object.fromEntries(facts) }
}

async function pendingInRest(member: Member): Promise<string> {
  const report = (await member.report()) as PendingRestart | null
  if (!report) throw new Error(`the agent of ${member.name} does not answer`)
  const reasons = Object.entries(report.pending_restart_reason ?? {})
  const text = reasons
    .map(([name, { old_value, new_value }]) => `${name} '${old_value}' to '${new_value}'`)
    .sort()
    .join(', ')
  return Boolean(report.pending_restart) === (text !== '')
    ? text
    : `pending_restart is ${report.pending_restart}: ${text}`
}

function alteredNames({ dataDir }: Member): string {
  const names = readFileSync(join(dataDir, 'postgresql.auto.conf'), 'utf8').match(/^[\w.]+/gm) ?? []
  return [...names].sort().join(' ')
}

function keywordsInOrder(conninfo: string): string {
  return conninfo
    .replace(/password=\S+/, 'password=SECRET')
    .split(' ')
    .sort()
    .join(' ')
}

function plainCommand(command: string): string {
  return unwrapRestoreCommand(command) === command ? command : `wrapped: ${unwrapRestoreCommand(command)}`
}

function portable(value: string, { folder, names }: Surroundings): string {
  return value.replaceAll(`${folder}/`, './').replace(/port=(\d+)/g, (all, port: string) => {
    const name = names.get(Number(port))
    return name === undefined ? all : `port=${name}`
  })
}

/** What has happened to a server between two readings, and the facts that are new. */
export function changes(before: Reading | undefined, after: Reading): Facts {
  const [old, now] = [before?.facts ?? {}, after.facts]
  const names = Object.keys({ ...now, ...old }).filter((name) => old[name] !== now[name])
  return { effect: effect(before, after), ...Object.fromEntries(names.map((name) => [name, now[name] ?? '(gone)'])) }
}

function effect(before: Reading | undefined, after: Reading): string {
  if (after.keepsReloading) return 'reloads without end'
  if (!before) return 'first look'
  if (before.startedAt !== after.startedAt) return 'restart'
  return before.loadedAt === after.loadedAt ? 'nothing' : 'reload'
}
