// The checks that the leader makes before it stops the primary for an upgrade in place (pg_upgrade). They are repeated
// here because `matriarchctl` has checked on another host, perhaps long ago, and the Kubernetes operator does not check
// at all.
import type { JsonObject } from '../../cluster/text/json.ts'
import { inspectSource } from '../check/inspect.ts'
import { carriedSlots } from '../check/slots.ts'
import { targetFacts } from '../check/target-facts.ts'
import type { Finding } from '../core/finding.ts'
import { findingsInPlace } from '../core/findings.ts'
import { migratedSlotFindings } from '../core/slots.ts'
import type { Login } from '../login.ts'
import type { Server } from '../server.ts'
import type { PreparedUpgrade } from './pg-upgrade.ts'

/**
 * Makes the checks of `upgrade check --in-place`.
 * @param login for the trial restore of the schema, or `null` if that was made already
 * @returns the reason why the trial restore could not be made, or `null` if it was made or not needed
 * @throws {Error} with the first issue that blocks the upgrade
 */
export async function checkCluster(
  server: Server,
  { target, place }: PreparedUpgrade,
  { login, parameters }: { readonly login: Login | null; readonly parameters: JsonObject },
  signal: AbortSignal,
): Promise<string | null> {
  const dedicated = withDedicatedSession(server)
  const source = await inspectSource(dedicated)
  const facts = await targetFacts(dedicated, target, login && { login, workDir: place.path }, signal)
  refuseBlockers(findingsInPlace(source, facts, { slots: await carriedSlots(dedicated), parameters }))
  return facts.kind === 'installed' && facts.trial?.kind === 'impossible' ? facts.trial.reason : null
}

/**
 * Checks the slots again at the last moment, because a consumer may have disconnected or a client may have written since.
 * @throws {Error}
 */
export async function checkSlots(server: Server): Promise<void> {
  refuseBlockers(migratedSlotFindings(await carriedSlots(withDedicatedSession(server))))
}

/**
 * Each query gets its own session, because a query of a large catalog takes longer than the agent's usual timeout, and because the agent should not
 * be left with an open session in every database.
 */
function withDedicatedSession(server: Server): Server {
  return { rows: (database, sql) => server.rowsInOwnSession?.(database, sql) ?? server.rows(database, sql) }
}

function refuseBlockers(findings: readonly Finding[]): void {
  const [first, ...others] = findings.filter(({ severity }) => severity === 'error')
  if (!first) return
  const { database, text, todo } = first
  const more = others.length === 0 ? [] : [`upgrade check --in-place names ${others.length} more`]
  throw new Error([`${database === null ? '' : `${database}: `}${text}`, ...todo.slice(0, 1), ...more].join('. '))
}
