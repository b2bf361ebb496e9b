// A pipeline that was written for the operator of the previous release gets the same answers from today's, with the same settings.
import assert from 'node:assert/strict'
import { PREVIOUS_RELEASE } from '../harness/checkouts.ts'
import { behaviour } from './installation.ts'
import {
  upgrade,
  useClustersOf,
  withMissingSecret,
  withNewImage,
  wordInOutage,
  wordWithoutReplica,
} from './meanings.ts'

useClustersOf(PREVIOUS_RELEASE)

function expectOf(operator: string): void {
  behaviour(`${operator} says Updating while a deleted replica is missing, and SyncFailed in an outage`, async () => {
    assert.equal(await wordWithoutReplica(), 'Updating')
    assert.equal(await wordInOutage(), 'SyncFailed')
  })
  behaviour(`${operator} holds back a change that needs a missing Secret, unless a CSI driver creates it`, async () => {
    assert.equal(await withMissingSecret(true), 'rolls out')
    assert.equal(await withMissingSecret(false), 'is held back')
  })
  behaviour(`${operator} holds back docker_image outside the maintenance window`, async () => {
    assert.equal(await withNewImage(), 'waits')
  })
}

expectOf('the previous release')
behaviour('the operator is upgraded', upgrade)
expectOf("today's operator")
