/*
 * Backups that the dynamic configuration asks for need a pgBackRest configuration file on every member. This file gives the task that writes it
 * (backup/storage/) its facts about the member and the cluster, and detects archive settings of the user that conflict with the agent's.
 */

import { StorageKeeper } from '../../backup/storage/keeper.ts'
import { isSystemIdentifier, leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import { parseBackupPlan } from '../../cluster/settings/backup-plan.ts'
import { hostOf, isLoopback } from '../../cluster/text/host-port.ts'
import { sectionOf } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { NO_OP_COMMAND } from '../../cluster/wal/archiving.ts'
import { defaultUser } from '../../config/system-user.ts'
import type { Config } from '../../config/types.ts'
import type { Ha } from '../../ha/world.ts'
import type { Log } from '../../ports/log.ts'
import type { LocalPostgres } from '../../postgres/postgres.ts'
import { connectPeers } from '../member-peers.ts'

interface Parts {
  readonly ha: Pick<Ha, 'clock' | 'memory'>
  readonly config: () => Config
  readonly server: LocalPostgres
  readonly log: Log
}

/** This reads `reset_val`, because `setting` says `(disabled)` for `archive_command` while `archive_mode` is off. */
const ARCHIVE_SETTINGS = `SELECT name, reset_val AS value, (sourcefile LIKE '%/postgresql.auto.conf') IS TRUE AS altered
FROM pg_catalog.pg_settings WHERE name IN ('archive_mode', 'archive_command', 'archive_library')`

/** How the backup tool reaches this member's server. */
export function backupSource({ postgresql }: Config, { ports }: LocalPostgres) {
  const { username, password } = postgresql.superuser
  return { dataDir: postgresql.dataDir, ...ports.sql.socket, user: username ?? defaultUser(), password }
}

/** Builds the task that maintains pgBackRest's configuration file for this agent. */
export function storageKeeper({ ha, config, server, log }: Parts): StorageKeeper {
  const { sql } = server.ports
  return new StorageKeeper({
    clock: ha.clock,
    log,
    ask: (apiUrl, request, budget) => {
      // Each request gets its own client. Requests are rare, and no connection that has carried secrets stays open.
      const peers = connectPeers(config(), { clock: ha.clock, log })
      return peers.ask(apiUrl, request, budget).finally(() => peers.close())
    },
    facts: () => {
      const { name, scope, restapi } = config()
      const { view } = ha.memory.store
      const leader = view && lockOwner(view)
      const initialize = view?.initialize ?? null
      return {
        name,
        scope,
        plan: parseBackupPlan(config().dynamic['backup']),
        source: backupSource(config(), server),
        systemIdentifier: isSystemIdentifier(initialize) ? initialize : null,
        // Only the leader gives its timeline. Among the peers, the leader comes first.
        timeline: (view && leader === name ? leaderMember(view)?.data.timeline : null) || undefined,
        peers: (view?.members ?? [])
          .flatMap((one) => (one.name !== name && one.data.apiUrl ? [{ name: one.name, apiUrl: one.data.apiUrl }] : []))
          .sort((one, other) => Number(other.name === leader) - Number(one.name === leader)),
        // The REST API is private if it has TLS, or can be reached only from this host.
        isPrivate: restapi.certfile !== null || isLoopback(hostOf(`http://${restapi.connectAddress}`)),
      }
    },
    archiveMode: async (signal) => {
      const mode = (await sql.rows(ARCHIVE_SETTINGS, [], signal))?.find(({ name }) => name === 'archive_mode')
      return mode ? String(mode['value']) : null
    },
    conflict: async (file, signal) => {
      const rows = await sql.rows(ARCHIVE_SETTINGS, [], signal)
      if (!rows) return 'its PostgreSQL does not answer'
      const found = rows.map((row) => ({
        name: String(row['name']),
        value: String(row['value']).trim(),
        isAltered: row['altered'] === true,
      }))
      return archivingConflict(found, config(), file)
    },
  })
}

/**
 * Returns why the agent cannot set up archiving: the user has an archive of their own, or a setting that would override the agent's. A command
 * counts as the agent's if it names `file`, pgBackRest's configuration. The text never quotes the user's command, which may hold a password.
 */
export function archivingConflict(
  settings: readonly { readonly name: string; readonly value: string; readonly isAltered: boolean }[],
  { local, document }: Pick<Config, 'local' | 'document'>,
  file: string,
): string | null {
  const configured = ['parameters', 'recovery_conf'].flatMap((name) =>
    Object.entries(sectionOf(sectionOf(document, 'postgresql'), name)),
  )
  // First, any archive or restore command that is neither a no-op nor the agent's conflicts, whether the server or the configuration has it.
  const commands = [...settings.map(({ name, value }) => [name, value] as const), ...configured]
  const [foreignSetting] =
    commands.find(([name, value]) => {
      const text = textForm(value ?? '')
      const isOurs = text.includes(`/${file.split('/').at(-1)} `)
      return (
        /^(?:archive_command|archive_library|restore_command)$/.test(name) &&
        text !== '' &&
        !NO_OP_COMMAND.test(text) &&
        !isOurs
      )
    }) ?? []
  if (foreignSetting)
    return `${foreignSetting} is set already, and is not replaced. Remove it, or configure backups by hand`
  // Second, `archive_command` and an `archive_mode` of `off` conflict if they are set where the dynamic configuration cannot override them: by ALTER
  // SYSTEM (`isAltered`), or in the member's own file (`local`).
  for (const { name, value, isAltered } of settings) {
    if (name === 'archive_library' || (name === 'archive_mode' && value !== 'off')) continue
    if (isAltered) return `ALTER SYSTEM has set ${name}, which overrides the cluster's: ALTER SYSTEM RESET ${name}`
    if (
      ['parameters', 'parameters_primary'].some((section) => name in sectionOf(sectionOf(local, 'postgresql'), section))
    )
      return `its configuration file sets ${name}, which overrides the cluster's. Remove it there, and reload`
  }
  return null
}
