// A pipeline that was written for the operator of release 5.3 gets the same answers from today's.
import assert from 'node:assert/strict'
import { RELEASE_5_3 } from '../harness/checkouts.ts'
import { behaviour } from './installation.ts'
import {
  upgrade,
  useClustersOf,
  withMissingSecret,
  withNewImage,
  wordInOutage,
  wordsInDrains,
  wordWithoutReplica,
} from './meanings.ts'

useClustersOf(RELEASE_5_3)

function expectOf(operator: string, settings: Readonly<Record<string, string>>): void {
  behaviour(`${operator} says Updating while a deleted replica is missing, and during drains`, async () => {
    assert.equal(await wordWithoutReplica(), 'Updating')
    assert.deepEqual(await wordsInDrains(), ['Running', 'Updating'])
  })
  behaviour(
    `${operator} rolls out a variable from a Secret that the Secrets Store CSI driver has yet to create`,
    async () => {
      assert.equal(await withMissingSecret(true), 'rolls out')
    },
  )
  behaviour(
    `${operator} can roll out docker_image outside the maintenance window, and say Updating in an outage`,
    async () => {
      assert.equal(await withNewImage(settings), 'rolls out')
      assert.equal(await wordInOutage(), 'Updating')
    },
  )
}

expectOf('release 5.3', {})
behaviour('the operator is upgraded', upgrade)
expectOf("today's operator", { enable_staged_image_update: 'false', report_sync_failed: 'never' })
