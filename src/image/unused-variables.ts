// Notes for the log of the container image, about environment variables that a user has set but that have no effect, as after a move from Spilo.

import { OWN_PAM_MODULE } from './human-login.ts'
import type { Variables } from './variables.ts'

/** Matches the names that Spilo, its backup tools and this image use. A container has many other variables, which deserve no note. */
const IMAGE_VARIABLES =
  /^(PG(USER|PASSWORD)_|PGBOUNCER_|SPILO_|WAL[EG]?_|BACKUP_|USE_(WALE|WALG|ADMIN|OLD)|CLONE_|STANDBY_|SSL_|LOG_|AWS_|AZURE_|GOOGLE_|SWIFT_|PAM_OAUTH2($|_)|CRONTAB$|ENABLE_(PG_MON|WAL_PATH_COMPAT)$|BGMON_|EIP_ALLOCATION$|DEVELOP$|KUBERNETES_(?!SERVICE_|PORT))/

/** @returns one line that names the variables which match `IMAGE_VARIABLES` and which the image has not read, or `null` if there are none */
export function unusedVariablesNote(variables: Variables): string | null {
  const names = variables.unread(IMAGE_VARIABLES)
  const advice = [
    names.includes('PAM_OAUTH2') ? `; for logins with an OAuth token, set PAM_MODULE=${OWN_PAM_MODULE}` : '',
    names.includes('CRONTAB') ? '; to run the jobs in CRONTAB, set ENABLE_CRONTAB=true' : '',
  ].join('')
  return names.length === 0 ? null : `these variables have no effect in this image: ${names.join(', ')}${advice}`
}

const OTHER_TOOLS = /^(WAL[EG]_|WAL_|USE_WAL)/

/** Returns a note, logged at each start, for a user who had backups by WAL-G or WAL-E. */
export function aboutOlderBackups(names: readonly string[]): string | null {
  if (!names.some((name) => OTHER_TOOLS.test(name))) return null
  return 'backups are made with pgBackRest, in a directory of their own. The agent cannot restore or delete those that WAL-G or WAL-E have made: docs/image.md'
}
