/** Sets up the role and the function with which PgBouncer looks up passwords in the database, for `matriarchctl router-login`. */

import { randomBytes } from 'node:crypto'
import { STOP_RECORDING } from '../../postgres/bootstrap/roles.ts'
import { knownSecret, scramSecret } from '../../postgres/bootstrap/scram.ts'
import { CtlError } from '../errors.ts'
import type { Rows } from '../sql/ask.ts'
import type { SqlSession } from '../sql/client.ts'
import { FACTS, loginStatements, parseFacts, STATE, whyRefused } from './plan.ts'

export interface LoginSetupResult {
  readonly isChanged: boolean
  /** The password that this run has made up, if it has. */
  readonly generated: string | null
}

/**
 * Creates or repairs the lookup in one transaction. The server gets only the SCRAM secret, never the password.
 * @param sql a superuser's session in the database of the lookup. The caller closes it, which rolls back a run that has failed
 * @param given the password to set; `null` keeps the present one, or makes one up
 */
export async function provideLogin(sql: SqlSession, given: string | null): Promise<LoginSetupResult> {
  const rows = async (text: string): Promise<Rows> => {
    const answer = await sql.run(text)
    if (answer.kind === 'failed') throw new CtlError(`The lookup could not be set up: ${answer.message}`)
    return answer.kind === 'rows' ? answer.rows : []
  }
  // PgBouncer's auth_file has one line for each role.
  if (given !== null && /\p{Cc}/u.test(given))
    throw new CtlError('Nothing was changed: the password must be one line without control characters')
  // The statements contain the secret, so they are kept out of the server's log and statistics.
  await rows(STOP_RECORDING)
  await rows('BEGIN')
  const facts = parseFacts((await rows(FACTS))[0] ?? [])
  const refusal = whyRefused(facts, given !== null)
  if (refusal !== null) throw new CtlError(`Nothing was changed: ${refusal}`)
  const generated = given === null && facts.secret === null ? randomBytes(24).toString('hex') : null
  const password = given ?? generated
  const secret =
    password === null ? null : ((await knownSecret(password, [facts.secret ?? ''])) ?? (await scramSecret(password)))
  const before = JSON.stringify(await rows(STATE))
  for (const statement of loginStatements(facts, secret)) await rows(statement)
  const isChanged = JSON.stringify(await rows(STATE)) !== before
  await rows(isChanged ? 'COMMIT' : 'ROLLBACK')
  return { isChanged, generated }
}
