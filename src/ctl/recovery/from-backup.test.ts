import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { systemClock } from '../../system/clock.ts'
import type { Session } from '../session.ts'
import type { SqlClient } from '../sql/client.ts'
import { refuseBesidePartner } from './from-backup.ts'

const PARTNER = { partner_site: { host: 'west1,west2' } }

test('the check of the partner site refuses matriarchctl recover only if that site has a primary with the same system identifier', async ({
  signal,
}) => {
  /** Runs the check of the partner site. Only its host west2 answers, with `row`: whether it is in recovery, and its system identifier. */
  const recover = (row: readonly string[], document: JsonObject = PARTNER): Promise<void> => {
    const run = async () => ({ kind: 'rows', columns: [], rows: [row] }) as const
    const connect: SqlClient['connect'] = async ({ host }) =>
      host === 'west2'
        ? { kind: 'connected', session: { run, close: () => {} } }
        : { kind: 'failed', sqlState: null, message: 'timeout expired' }
    const session = { sql: { connect }, config: { member: null }, clock: systemClock, signal }
    return refuseBesidePartner(session as unknown as Session, document, '7')
  }
  await assert.rejects(recover(['f', '7']), /has a primary at west2:5432.*split-brain/)
  await assert.doesNotReject(recover(['t', '7']))
  await assert.doesNotReject(recover(['f', '8']))
  for (const document of [{}, { partner_site: { host: 'west1' } }, { ...PARTNER, standby_cluster: { host: 'west2' } }])
    await assert.doesNotReject(recover(['f', '7'], document))
})
