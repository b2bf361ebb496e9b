import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nextRestart, type WaitingMember } from './restart-order.ts'

const waiting = (name: string, isLeader: boolean, to: string, parameter = 'max_connections'): WaitingMember => ({
  name,
  isLeader,
  reasons: [{ parameter, from: '200', to }],
})

test('replicas restart before the leader', () => {
  assert.equal(nextRestart([waiting('a', true, '300'), waiting('b', false, '300')])?.name, 'b')
  assert.equal(nextRestart([waiting('a', true, '100', 'max_slots'), waiting('b', false, '100')])?.name, 'b')
  assert.equal(nextRestart([waiting('a', true, '300')])?.name, 'a')
  assert.equal(nextRestart([]), undefined)
})

test('the leader restarts first if a limit such as max_connections is lowered, which must not be lower on a standby', () => {
  assert.equal(nextRestart([waiting('b', false, '100'), waiting('a', true, '100')])?.name, 'a')
})

test('if a limit is lowered together with another parameter, the replicas first restart for the other parameter, and then the leader restarts', () => {
  const both = (name: string, isLeader: boolean): WaitingMember => ({
    name,
    isLeader,
    reasons: [...waiting(name, isLeader, '100').reasons, { parameter: 'huge_pages', from: 'try', to: 'on' }],
  })
  assert.equal(nextRestart([both('a', true), both('b', false)])?.name, 'b')
  assert.equal(nextRestart([both('a', true), waiting('b', false, '100')])?.name, 'a')
})
