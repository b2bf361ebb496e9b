import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../cluster/keys/view.ts'
import type { Group } from '../dcs/snapshot.ts'
import type { Session } from '../session.ts'
import { memberKey } from '../testing/world.ts'
import { parametersOfLeader } from './config-findings.ts'

test("if the leader's PostgreSQL hangs when it is asked about a parameter, the wait ends at the deadline with a warning", async (t) => {
  const stored = (text: string) => ({ text, version: version('1'), session: null })
  const keys = new Map([
    ['leader', stored('db1')],
    ['members/db1', stored(JSON.stringify(memberKey('192.0.2.1')))],
  ])
  const limit = new AbortController()
  const warnings: string[] = []
  const session = {
    config: { member: null },
    tools: { env: () => null },
    signal: t.signal,
    log: { warning: (text: string) => warnings.push(text) },
    clock: { now: () => 0, deadline: () => ({ signal: limit.signal, done() {} }) },
    sql: { connect: () => new Promise(() => {}) },
  } as unknown as Session
  const answer = parametersOfLeader(session, 'orders', { view: viewFromKeys(keys) } as Group, ['new_one'])
  limit.abort()
  assert.deepEqual(await answer, [])
  assert.deepEqual(warnings, ['The leader could not be asked whether it has new_one: no answer within 5 s'])
})
