// A sample's `records.json` has records as its release wrote and read them, with the optional fields that a healthy cluster lacks.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readRestoreMarker } from '../../src/backup/restore-marker.ts'
import { parseClusterSwap } from '../../src/cluster/keys/cluster-swap.ts'
import { parseFailoverRequest } from '../../src/cluster/keys/failover-request.ts'
import { parseStatus } from '../../src/cluster/keys/status.ts'
import type { StoredValue } from '../../src/cluster/keys/stored.ts'
import { parsePartnerSite, rejoinedMembers } from '../../src/cluster/partner-site.ts'
import { clusterSettings } from '../../src/cluster/settings/settings.ts'
import { isObject, type Json, type JsonObject } from '../../src/cluster/text/json.ts'
import { parseLeaseRecord, parsePeerRecord } from '../../src/fence/lease-file.ts'
import { readLeaderPosition } from '../../src/postgres/clone/leader-position.ts'
import type { Sample } from './samples.ts'

const key = (text: string): StoredValue => ({ text, version: '1' }) as StoredValue

/** Adds a file to the copy of a sample. @returns its data directory */
function withFile(folder: string, name: string, text: string): string {
  writeFileSync(join(folder, name), text)
  return join(folder, 'data')
}

const READERS: Readonly<Record<string, (stored: string, folder: string) => unknown>> = {
  status: (text) => parseStatus(key(text), undefined),
  switchover: (text) => parseFailoverRequest(key(text)),
  refusal: (text) => parseFailoverRequest(key(text)),
  config(text) {
    const document = JSON.parse(text) as JsonObject
    const settings = clusterSettings(document, { ttl: 30, loopWait: 10, retryTimeout: 10 })
    return { ...settings, partner: parsePartnerSite(document['partner_site']), rejoined: rejoinedMembers(document) }
  },
  swap: (text) => parseClusterSwap(JSON.parse(text).cluster_swap),
  lease: (hex) => parseLeaseRecord(Buffer.from(hex, 'hex')),
  peerLease: (hex) => parsePeerRecord(Buffer.from(hex, 'hex')),
  leaderPosition: (text, folder) => readLeaderPosition(withFile(folder, 'data/matriarch.leader-position', text)),
  restore: (text, folder) => readRestoreMarker(withFile(folder, 'data.restoring', text)),
}

/** Leaves out the fields that the release did not have. */
function asFarAs(expected: Json | undefined, read: Json | undefined): unknown {
  if (!isObject(expected) || !isObject(read)) return read
  return Object.fromEntries(Object.entries(expected).map(([name, value]) => [name, asFarAs(value, read[name])]))
}

/** Asserts that today's readers return every value that the release read. @param folder a copy of the sample */
export async function assertRecordsOpen(sample: Sample, folder: string): Promise<void> {
  const records = JSON.parse(sample.text('records.json')) as Record<string, { stored: string; read: JsonObject }>
  for (const [kind, { stored, read }] of Object.entries(records)) {
    const today = await (READERS[kind] ?? assert.fail(kind))(stored, folder)
    assert.deepEqual({ [kind]: asFarAs(read, today as Json) }, { [kind]: read })
  }
}
