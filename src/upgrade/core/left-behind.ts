import { type JsonObject, sectionOf } from '../../cluster/text/json.ts'

/** The parts of a cluster's setup that `upgrade member` does not copy. */
export interface Setup {
  readonly scope: string
  readonly dynamic: JsonObject
  readonly hasBackups: boolean
  /** It is `null` if the cluster's server could not be reached. */
  readonly server: {
    readonly archives: boolean
    /** The names of the parameters that any of the server's files sets. */
    readonly parameters: readonly string[]
    readonly byAlterSystem: readonly string[]
  } | null
}

/**
 * Returns warnings about the backups, archiving, permanent slots, callbacks and `ALTER SYSTEM` settings that only the old cluster has. `upgrade
 * status`, `switch` and `finish` print them.
 * @param file the configuration file of an old member. It is empty if this host has none
 */
export function notCarriedOver(old: Setup, next: Setup, file: JsonObject): readonly string[] {
  const warnings: string[] = []
  if (old.hasBackups && !next.hasBackups)
    warnings.push(
      `${old.scope} has backups and ${next.scope} has none. Set up its archive and the section backup: matriarchctl edit-config ${next.scope}`,
    )
  else if (old.server?.archives && next.server?.archives === false)
    warnings.push(`${old.scope} archives its WAL and ${next.scope} does not. Set up archiving, and make a full backup`)
  const lacks = (what: string, had: readonly string[], has: readonly string[]): void => {
    const missing = had.filter((name) => !has.includes(name))
    if (missing.length > 0) warnings.push(`${next.scope} lacks these ${what} of ${old.scope}: ${missing.join(', ')}`)
  }
  lacks('permanent slots', slotsOf(old.dynamic), slotsOf(next.dynamic))
  lacks('callbacks', callbacksOf(old.dynamic), callbacksOf(next.dynamic))
  if (old.server && next.server) lacks('ALTER SYSTEM settings', old.server.byAlterSystem, next.server.parameters)
  const local = [
    ...['virtual_ip', 'watchdog'].filter((key) => file[key] && !isOff(sectionOf(file, key))),
    ...['callbacks', 'custom_conf', 'create_replica_methods', 'recovery_conf', 'proxy_address'].filter(
      (key) => sectionOf(file, 'postgresql')[key],
    ),
  ]
  if (local.length > 0)
    warnings.push(`upgrade member did not copy ${local.join(', ')}. Check the configuration files of ${next.scope}`)
  return warnings
}

function isOff({ mode }: JsonObject): boolean {
  return mode === 'off' || mode === false
}

function slotsOf(dynamic: JsonObject): readonly string[] {
  return Object.keys(sectionOf(dynamic, 'slots')).filter((name) => !name.startsWith('matriarch_upgrade_'))
}

function callbacksOf(dynamic: JsonObject): readonly string[] {
  return Object.keys(sectionOf(sectionOf(dynamic, 'postgresql'), 'callbacks'))
}
