/* A standby site takes no backups, and `demote-cluster --rejoin` removes its backup settings. So a promotion can leave production without backups. */
import { isObject, type JsonObject, sectionOf } from './text/json.ts'
import { parseBool, textForm } from './text/values.ts'
import { NO_OP_COMMAND } from './wal/archiving.ts'

/** Reads `partner_site.expect_backups`. @returns `null` if it is not set */
export function expectsBackups(document: JsonObject): boolean | null {
  return parseBool(sectionOf(document, 'partner_site')['expect_backups']) ?? null
}

/**
 * Returns `partner_site.expect_backups: true`, unless that key is already set or there is no partner site. A promotion adds it to the dynamic
 * configuration, so that `status` expects backups of the site that has become production.
 */
export function backupExpectation(document: JsonObject): JsonObject {
  const partner = document['partner_site']
  return isObject(partner) && expectsBackups(document) === null
    ? { partner_site: { ...partner, expect_backups: true } }
    : {}
}

/** Returns the reminder to set up backups that a command prints after it has promoted this cluster, or `null` if none is needed. */
export function backupReminder(cluster: string, document: JsonObject): string | null {
  const { archive_mode: mode, archive_command: command } = sectionOf(sectionOf(document, 'postgresql'), 'parameters')
  const archives = (mode === 'always' || parseBool(mode) === true) && !NO_OP_COMMAND.test(textForm(command))
  if (isObject(document['backup']) || archives || expectsBackups(document) === false) return null
  return `${cluster} has no scheduled backups. Unless another tool takes them, run matriarchctl backups --setup LOCATION there, with a new, empty location`
}
