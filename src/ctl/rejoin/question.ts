import type { ServerAddress } from '../../cluster/partner-site.ts'
import type { Session } from '../session.ts'
import { askServer, superuserLogin } from '../sql/ask.ts'

/**
 * Runs one query for `demote-cluster --rejoin`, as the superuser, on a server of this site or of its partner site.
 * @returns the first row, or the error text if the server gives no answer
 */
export async function firstRow(
  { sql, config: { member }, clock, signal }: Session,
  { host, port }: ServerAddress,
  question: string,
): Promise<readonly (string | null)[] | string> {
  const answer = await askServer({ sql, clock }, superuserLogin(member, host, port), question, signal)
  return 'kind' in answer ? answer.message : (answer[0] ?? [])
}
