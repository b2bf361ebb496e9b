import { loginsJson } from '../../cluster/reports/rehearsal.ts'
import type { Handler } from '../call.ts'
import { json } from '../response.ts'

/**
 * `POST /rehearsal` makes this member try the replication logins that it would need after a change of leader. It has access control, because
 * refused logins could lock the replication user's account.
 */
export const rehearse: Handler = async ({ query }, { control }) =>
  json(200, { replication_logins: loginsJson((await control.insight.rehearsal?.tryNow(query.get('member'))) ?? []) })
