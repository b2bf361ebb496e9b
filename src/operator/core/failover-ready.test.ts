import assert from 'node:assert/strict'
import { test } from 'node:test'
import { read } from '../../cluster/text/schema.ts'
import { AGENT_STATE } from './agent-answers.ts'
import { failoverCondition, failoverRecheckMs, fitnessOf } from './failover-ready.ts'

const conditionOf = (...writes: readonly string[]) =>
  failoverCondition({ forecasts: writes.map((one, i) => ({ host: `shop-${i}`, writes: one, because: 'why' })) })

test('FailoverReady is true only if every forecast says that writes continue', () => {
  assert.equal(conditionOf('continue', 'continue').status, 'True')
  const { status, message } = conditionOf('stop', 'unknown', 'stop')
  assert.deepEqual([status, message], ['False', 'writes would stop without shop-0 or shop-2: why'])
  for (const other of ['unknown', 'a word of a later release'])
    assert.equal(conditionOf('continue', other).status, 'Unknown')
  for (const state of [null, {}, { forecasts: 5 }])
    assert.equal(failoverCondition(read(AGENT_STATE, state)).reason, 'NotReported')
})

test('a FailoverReady that is False or Unknown is checked again every 10 s, but only for a while after the condition has changed', () => {
  const at = '2030-01-01T00:00:00Z'
  const recheck = (afterMs: number, ...writes: readonly string[]) =>
    failoverRecheckMs({ conditions: [{ ...conditionOf(...writes), lastTransitionTime: at }] }, Date.parse(at) + afterMs)
  assert.deepEqual(
    [recheck(0, 'stop'), recheck(0, 'unknown'), recheck(600_000, 'stop'), recheck(0, 'continue'), recheck(0)],
    [10_000, 10_000, null, null, null],
  )
})

test("while NodesHealthy newly reports a synchronous standby in the leader's zone, the cluster is checked again every 10 s, because the leader may choose another", () => {
  const at = '2030-01-01T00:00:00Z'
  const recheck = (reason: string, afterMs: number) => {
    const ready = conditionOf('continue')
    const conditions = [ready, { ...ready, type: 'NodesHealthy', reason, lastTransitionTime: at }]
    return failoverRecheckMs({ conditions }, Date.parse(at) + afterMs)
  }
  assert.deepEqual(
    [recheck('SharedZone', 0), recheck('SharedZone', 600_000), recheck('TooFewNodes', 0)],
    [10_000, null, null],
  )
})

test('a member is rated fit or unfit to take over as the forecast says, and unknown if the forecast is missing or uncertain', () => {
  const fitness = (takeover: { can: boolean; unknown?: string; onlyBySwitchover?: true }): string =>
    fitnessOf({ members: [{ name: 'shop-1', takeover }] }, 'shop-1')
  assert.equal(fitness({ can: false }), 'unfit')
  for (const can of [true, false]) {
    assert.equal(fitness({ can, unknown: 'why' }), 'unknown')
    assert.equal(fitness({ can, onlyBySwitchover: true }), 'fit')
  }
  assert.equal(fitness({ can: true }), 'fit')
  assert.equal(fitnessOf(null, 'shop-1'), 'unknown')
})

test('FailoverReady is false if writes depend on members that share a node', () => {
  /**
   * Returns the condition of a cluster that `shop-0` leads.
   * @param nodes one letter for the node of each member
   */
  const conditionWith = (
    nodes: string,
    settings: { sync: string; strict?: true },
    voters: readonly string[],
    quorum = 0,
  ) => {
    const pods = nodes.split('').map((nodeName, i) => ({ name: `shop-${i}`, nodeName }))
    const can = (name: string): boolean => settings.sync === 'off' || voters.includes(name)
    const members = pods.map(({ name }, i) => ({ name, answers: true, takeover: i === 0 ? null : { can: can(name) } }))
    const forecasts = pods.map(({ name }) => ({ host: name, writes: 'continue' }))
    return failoverCondition({ lockOwner: 'shop-0', members, forecasts, settings, sync: { voters, quorum } }, pods)
  }
  const { reason, message } = conditionWith('aab', { sync: 'on' }, ['shop-1'])
  assert.equal(reason, 'SharedNode')
  assert.match(message, /^writes would stop without node a, which runs shop-0 and shop-1\. For .*: prefer_remote in/)
  assert.doesNotMatch(conditionWith('abb', { sync: 'on', strict: true }, ['shop-1']).message, /prefer_remote/)
  assert.equal(conditionWith('aab', { sync: 'on' }, ['shop-2']).status, 'True')
  assert.equal(conditionWith('aab', { sync: 'quorum' }, ['shop-1', 'shop-2'], 1).status, 'False')
  assert.equal(conditionWith('aab', { sync: 'off' }, []).status, 'True')
  // In a single-node Kubernetes all members share the node. FailoverReady is still true there, because scripts wait for it.
  assert.equal(conditionWith('aa', { sync: 'off' }, []).status, 'True')
  assert.equal(conditionWith('abb', { sync: 'on' }, ['shop-1']).status, 'True')
  assert.equal(conditionWith('abb', { sync: 'on', strict: true }, ['shop-1']).status, 'False')
})
