import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import { rejoinedMembers } from '../../cluster/partner-site.ts'
import { type PartnerAnswer, partnerBlockers, rejoiningDocument } from './plan.ts'

const WEST = { host: 'w1,w2', port: '5432', primarySlotName: 'other_site' }
const VIEW = { ...EMPTY_VIEW, initialize: '7' }
const STANDBY: PartnerAnswer = { host: 'w1', port: '5432', kind: 'unfit', reason: 'it is a standby' }

function primary(systemIdentifier: string, slots: readonly string[]): PartnerAnswer {
  return { host: 'w2', port: '5432', kind: 'primary', systemIdentifier, slots, startedAt: '1' }
}

test('a rejoin is refused unless the partner site has a primary with the same system identifier and with the slot that primary_slot_name names', () => {
  const blockers = (...answers: PartnerAnswer[]): string => partnerBlockers(VIEW, WEST, answers, null).join()
  assert.equal(blockers(STANDBY, primary('7', ['other_site'])), '')
  assert.equal(blockers(STANDBY), 'w1:5432 is no usable primary: it is a standby')
  assert.match(blockers(STANDBY, primary('8', ['other_site'])), /w2:5432 has other data.* is 8, .* is 7/)
  assert.match(blockers(primary('7', [])), /no replication slot other_site/)
})

test("a rejoin removes the settings for the site's old WAL archive, and adds cluster_type: primary to the slot that the site keeps for its partner", () => {
  const document = rejoiningDocument(
    {
      ttl: 30,
      backup: { storage_id: 'a' },
      cluster_swap: { id: 's' },
      slots: { other_site: { type: 'physical' }, audit: { type: 'physical' } },
      postgresql: {
        create_replica_methods: ['pgbackrest'],
        recovery_conf: { restore_command: 'get' },
        parameters: { archive_mode: 'on', archive_command: 'put', work_mem: '8MB' },
      },
    },
    WEST,
  )
  assert.deepEqual(document, {
    ttl: 30,
    slots: { other_site: { type: 'physical', cluster_type: 'primary' }, audit: { type: 'physical' } },
    postgresql: { recovery_conf: {}, parameters: { work_mem: '8MB' } },
    standby_cluster: { host: 'w1,w2', port: 5432, primary_slot_name: 'other_site', rejoined: [] },
  })
  assert.deepEqual(rejoinedMembers(document), [])
})
