// A pipeline that was written for the operator of release 5.4 gets the same answers from today's.
import assert from 'node:assert/strict'
import { RELEASE_5_4 } from '../harness/checkouts.ts'
import { behaviour } from './installation.ts'
import {
  upgrade,
  useClustersOf,
  useSettings,
  withMissingSecret,
  withNewImage,
  wordInOutage,
  wordWithoutReplica,
} from './meanings.ts'

useClustersOf(RELEASE_5_4)

function expectOf(operator: string, settings: Readonly<Record<string, string>>): void {
  behaviour(`${operator} says SyncFailed in an outage`, async () => {
    assert.equal(await wordInOutage(), 'SyncFailed')
  })
  behaviour(
    `${operator} holds back a change that needs a missing Secret, and docker_image outside the maintenance window`,
    async () => {
      assert.equal(await withMissingSecret(false), 'is held back')
      assert.equal(await withNewImage(), 'waits')
    },
  )
  behaviour(`${operator} can say SyncFailed as soon as a replica is missing`, async () => {
    await useSettings(settings)
    assert.equal(await wordWithoutReplica(), 'SyncFailed')
  })
}

expectOf('release 5.4', {})
behaviour('the operator is upgraded', upgrade)
expectOf("today's operator", { report_sync_failed: 'immediately' })
