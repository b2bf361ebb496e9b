import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterStateOf } from '../state.ts'
import { factsOf, replica } from '../testing/scenes.ts'

test('a delayed replica that does not stream puts no doubt on the forecast, unless it may lead or commits may need it', () => {
  const doubt = 'n3 does not stream'
  for (const [isDelayed, tags, config, because] of [
    [true, { nofailover: true }, {}, null],
    [true, { nofailover: true, nosync: true }, { synchronous_mode: true }, null],
    [true, { nofailover: true }, { synchronous_mode: true }, doubt],
    [true, { nosync: true }, {}, doubt],
    [false, { nofailover: true, nosync: true }, {}, doubt],
  ] as const) {
    const members = { n3: replica({ replication_state: null }, { replay_delayed: isDelayed }) }
    const { forecasts } = clusterStateOf(factsOf({ members, keys: { 'members/n3': { tags } }, config, fit: ['n2'] }))
    assert.equal(forecasts?.[0]?.because, because, JSON.stringify({ isDelayed, tags, config }))
  }
})
