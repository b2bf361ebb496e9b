/**
 * For `matriarchctl doctor`: finds what lets a stranger in. A new cluster has none of it by default, but an older one
 * keeps its user's files. These findings are for authenticated readers only.
 */

import { isPrivilegedRoleSql } from '../../cluster/connections/privileged-roles.ts'
import { ADMISSION, hasAdmissionSql } from '../../cluster/connections/router-lookup.ts'
import { doctorFinding } from '../../cluster/problems/doctor.ts'
import { isLoopback, splitHostPort } from '../../cluster/text/host-port.ts'
import { namesText } from '../../cluster/text/quantities.ts'
import { isTruthy, textForm } from '../../cluster/text/values.ts'
import { publishedPasswordKeys } from '../../config/published-passwords.ts'
import type { Config } from '../../config/types.ts'
import type { LatentFault } from '../../ports/checkup.ts'
import { failureText, type SqlOutcome, textColumn } from '../connection/sql.ts'

/** `is_private`: only the server's own account may open the socket. */
const QUERY = `SELECT current_setting('data_checksums') AS checksums,
  current_setting('unix_socket_permissions') LIKE '%00' AS is_private,
  to_json(ARRAY(SELECT concat_ws(' ', type, array_to_string(database, ','), array_to_string(user_name, ','), address, netmask, 'trust')
    FROM pg_hba_file_rules WHERE auth_method = 'trust')) AS trusted`

export async function exposures(config: Config, ask: (sql: string) => Promise<SqlOutcome>): Promise<LatentFault[]> {
  const ofServer = [...serverFaults(await ask(QUERY)), ...(await lookupFaults(ask))]
  return [...openRaftGroup(config), ...publishedPasswords(config), ...ofServer]
}

const UNDECIDED_ROLES = `SELECT quote_ident(rolname) AS name, ${hasAdmissionSql('kept')} AS is_kept FROM pg_roles r
  WHERE ${hasAdmissionSql('kept', 'dropped')} AND ${isPrivilegedRoleSql('r.oid')} ORDER BY rolname`

/** Names each privileged role that the routers' lookup of 5.6 returned, until the DBA has decided on it. */
export async function lookupFaults(ask: (sql: string) => Promise<SqlOutcome>): Promise<LatentFault[]> {
  const outcome = await ask(UNDECIDED_ROLES)
  if (outcome.kind !== 'rows') return [notChecked("the privileged roles of the routers' lookup", outcome)]
  return outcome.rows.map((row) => {
    const name = textColumn(row, 'name')
    const text =
      row['is_kept'] === true
        ? `each application host can read the SCRAM secret of the privileged role ${name}, which was in use at the upgrade`
        : `since the upgrade the routers no longer look up the privileged role ${name}, so it may be unable to log in there`
    const todo = `If it logs in through a router, run ALTER ROLE ${name} SET ${ADMISSION} = on, and else ALTER ROLE ${name} RESET ${ADMISSION}.`
    return doctorFinding('lookup_privileged', { headline: text, advice: todo })
  })
}

function notChecked(what: string, outcome: Exclude<SqlOutcome, { kind: 'rows' }>): LatentFault {
  return doctorFinding('not_checked', { what: `${what} (${failureText(outcome)})` })
}

function openRaftGroup({ store: { kind, section } }: Config): LatentFault[] {
  if (kind !== 'raft' || isTruthy(section['password']) || isTruthy(section['cert'])) return []
  const isLocal = isLoopback(splitHostPort(textForm(section['bind_addr'] || section['self_addr']), null).host)
  return [doctorFinding('raft_open', { isLocal })]
}

function publishedPasswords({ local }: Config): LatentFault[] {
  const keys = publishedPasswordKeys(local)
  if (keys.length === 0) return []
  const text = `the manual or an example prints the value of ${namesText(keys)}`
  return [
    doctorFinding('password_published', { headline: text, advice: 'See "Change passwords" in docs/security.md.' }),
  ]
}

function serverFaults(outcome: SqlOutcome): LatentFault[] {
  if (outcome.kind !== 'rows') return [notChecked('trust in pg_hba.conf, and data checksums', outcome)]
  const [row = {}] = outcome.rows
  // The container of our image, which sets PGROOT, has no other account that could use the socket.
  const isSocketPrivate = row['is_private'] === true || process.env['PGROOT'] !== undefined
  const rules = Array.isArray(row['trusted']) ? row['trusted'].map(String) : []
  const quotes = rules.filter((rule) => !(isSocketPrivate && rule.startsWith('local ')))
  return [
    ...(quotes.length > 0 ? [{ ...TRUST, quotes }] : []),
    ...(textColumn(row, 'checksums') === 'off' ? [NO_CHECKSUMS] : []),
  ]
}

const TRUST = doctorFinding('trust_rule', null)

const NO_CHECKSUMS = doctorFinding('checksums_off', null)
