import assert from 'node:assert/strict'
import type { Store } from '../../src/dcs/tree/store.ts'
import type { HttpRelay, Lie } from '../harness/http-relay.ts'
import type { TcpRelay } from '../harness/tcp-relay.ts'
import { until } from '../harness/wait.ts'
import { budget } from './real.ts'

/** Answers that have been seen from servers that are sick, overloaded or behind a broken proxy. */
const LIES: Readonly<Record<string, Lie>> = {
  'a page for people': { status: 200, body: '<html>Please log in</html>', headers: { 'content-type': 'text/html' } },
  'JSON that means nothing here': { status: 200, body: '[{"unknown": [1, null]}]' },
  'nothing at all': { status: 200 },
  'half an answer': { status: 200, body: '{"kind": "Conf', isCutOff: true },
  'half an answer to what it has done': { status: 200, body: '[{"Val', isCutOff: true, isCarriedOut: true },
  'that it may not': { status: 403, body: 'Permission denied' },
  'a conflict with itself': { status: 409, body: '{}', isCarriedOut: true },
  'a conflict': { status: 409, body: '{}' },
  'that it is gone': { status: 410, body: '{}' },
  'that others come first': { status: 429, body: 'too many requests', headers: { 'retry-after': '1' } },
  'an error after it has done it': { status: 500, body: 'leadership lost while committing log', isCarriedOut: true },
}

/** The false answers that an HTTP relay can give. */
export function httpLies(relay: HttpRelay): Lies {
  const told = Object.entries(LIES).map(([name, lie]) => [name, () => (relay.lieAbout = () => lie)] as const)
  return { told: Object.fromEntries(told), end: () => (relay.lieAbout = () => null) }
}

/** The false answers that a TCP relay can give, for any protocol. */
export function rawLies(relay: TcpRelay): Lies {
  const truth = relay.answerWith
  const half = (chunk: Buffer): Buffer => chunk.subarray(0, chunk.length / 2)
  return {
    told: {
      nonsense: () => (relay.answerWith = ({ length }) => ({ chunk: Buffer.alloc(length, 'nonsense'), isLast: false })),
      'half an answer': () => (relay.answerWith = (chunk) => ({ chunk: half(chunk), isLast: true })),
      'half an answer, and no end': () => (relay.answerWith = (chunk) => ({ chunk: half(chunk), isLast: false })),
      'nothing at all': () => (relay.answerWith = () => ({ chunk: Buffer.alloc(0), isLast: false })),
    },
    end: () => (relay.answerWith = truth),
  }
}

interface Lies {
  /** For each false answer by name, a function that turns it on. */
  readonly told: Readonly<Record<string, () => void>>
  readonly end: () => void
}

/**
 * A leader and a candidate talk to a server that gives false answers. Asserts that the lock never changes hands, and that
 * the leader can renew it when the server is well again. A value that is too large must not cost it the lock either.
 */
export async function keepsItsLock({ told, end }: Lies, leader: Store, other: Store): Promise<void> {
  assert.equal((await leader.acquire(budget(3000))).kind, 'done')
  const held = await leader.load(budget(3000))
  assert.ok(held.kind === 'done')
  for (const [name, tell] of Object.entries(told)) {
    tell()
    const [renewed, taken] = await Promise.all([leader.renew(held.value, budget(1200)), other.acquire(budget(1200))])
    assert.notEqual(renewed.kind, 'refused', `${name}: a renewal says ${JSON.stringify(renewed)}`)
    assert.notEqual(taken.kind, 'done', `${name}: the lock is given away`)
    if (renewed.kind === 'unknown') assert.match(renewed.reason, /\w{3}/, name)
    end()
    await until(`the lock is renewed after ${name}`, 20_000, async () => {
      const loaded = await leader.load(budget(1000))
      return loaded.kind === 'done' && (await leader.renew(loaded.value, budget(1000))).kind === 'done'
    })
  }
  const written = await leader.writeConfig({ large: 'x'.repeat(1_100_000) }, null, budget(5000))
  assert.equal(written.kind, 'refused', 'more than any of the stores takes')
  assert.ok(written.kind === 'refused' && /large|long|more than/i.test(written.reason), JSON.stringify(written))
  assert.equal((await leader.renew(held.value, budget(5000))).kind, 'done')
  const after = await other.load(budget(5000))
  assert.equal(after.kind === 'done' && after.value.leader?.name, held.value.leader?.name)
}
