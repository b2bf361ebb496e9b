import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../cluster/keys/stored.ts'
import { viewFromKeys } from '../cluster/keys/view.ts'
import type { Instant } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import type { PeerStatus } from '../ports/peers.ts'
import { awaitOwnName } from './name-check.ts'

const at = (host: string) => ({ conn_url: `postgres://${host}:5432/postgres`, api_url: `http://${host}:8008/patroni` })
const HERE = at('192.0.2.1')
const THERE = at('192.0.2.2')

interface Case {
  readonly key?: object
  readonly leader?: string
  readonly expiresAt?: number
  readonly answersAt?: number
  readonly expiryMs?: null
  /** Until this time, another agent of this name leads in failsafe mode, with the consent of member `b`. */
  readonly failsafeUntil?: number
}

/** Runs the check with which a starting agent learns whether its member name is free. Returns the verdict and the milliseconds that it took. */
async function check({
  key,
  leader = 'b',
  expiresAt = Infinity,
  answersAt = Infinity,
  expiryMs,
  failsafeUntil,
}: Case): Promise<string> {
  let now = 0
  const stored = (text: string) => ({ text, version: version('1'), session: null })
  const verdict = await awaitOwnName({
    name: 'a',
    own: { connUrl: HERE.conn_url, apiUrl: HERE.api_url },
    expiryMs: () => (expiryMs === undefined ? 60_000 : expiryMs),
    load: async () => {
      const keys = new Map([['leader', stored(leader)]])
      if (key && now < expiresAt) keys.set('members/a', stored(JSON.stringify(key)))
      if (failsafeUntil !== undefined) {
        const last = { ...THERE, name: 'a', version: '5.1.0', lease_ms: 30_000 }
        keys.delete('leader')
        keys.set('status', stored(JSON.stringify({ optime: 1, last_leader: last })))
        keys.set('failsafe', stored(JSON.stringify({ a: THERE.api_url, b: 'http://b:8008/patroni' })))
      }
      return viewFromKeys(keys)
    },
    peers: {
      isAlive: async (url) => {
        assert.equal(url, ((key ?? THERE) as typeof HERE).api_url)
        return now >= answersAt
      },
      statuses: async (members) =>
        members.map(
          ({ name }) => ({ kind: 'reachable', name, failsafeActive: now < (failsafeUntil ?? 0) }) as PeerStatus,
        ),
    },
    clock: {
      now: () => now as Instant,
      sleep: async (ms: number) => void (now += ms),
      deadline: () => ({ signal: new AbortController().signal, done: () => {} }),
    } as unknown as Clock,
    log: { warning: () => {} } as unknown as Log,
    signal: new AbortController().signal,
  })
  return `${verdict.kind} ${now}`
}

const CASES: readonly (readonly [string, Case, string])[] = [
  ['a starting agent may use its name at once if no member key has that name', {}, 'free 0'],
  [
    'a name without a member key is taken if a primary of that name runs in failsafe mode',
    { failsafeUntil: Infinity },
    'taken 60500',
  ],
  [
    'the name of a primary in failsafe mode is free once the members no longer consent',
    { failsafeUntil: 5000 },
    'free 5000',
  ],
  [
    'a member key without an address is a leftover, and does not block the name',
    { key: { state: 'running' }, answersAt: 0 },
    'free 0',
  ],
  [
    'a name is taken if an agent of that name answers at the address in its key',
    { key: HERE, answersAt: 0 },
    'taken 0',
  ],
  ['a restarted leader does not wait for its own old key to expire', { key: HERE, leader: 'a' }, 'free 0'],
  [
    "a member key with this host's PostgreSQL address but another REST address is treated as this host's own, so the name is free at once",
    { key: { ...HERE, api_url: THERE.api_url }, leader: 'a' },
    'free 0',
  ],
  [
    'the name of a stopped member can be used on another host at once',
    { key: { ...THERE, state: 'stopped' } },
    'free 0',
  ],
  [
    'if a stopped member on another host still holds the leader lock, its name is free only when its member key has expired',
    { key: { ...THERE, state: 'stopped' }, leader: 'a', expiresAt: 9000 },
    'free 9000',
  ],
  [
    'if an agent of that name on another host does not answer, the name is free only when its member key has expired',
    { key: THERE, expiresAt: 9000 },
    'free 9000',
  ],
  [
    'a name is taken if the other agent of that name answers only after some seconds',
    { key: THERE, answersAt: 5000 },
    'taken 5000',
  ],
  ['a name is taken if the other agent of that name does not answer but renews its key', { key: THERE }, 'taken 60500'],
  [
    'on Kubernetes an agent does not wait for the member key on its own pod to expire',
    { key: THERE, leader: 'a', expiryMs: null },
    'free 0',
  ],
]

for (const [title, given, expected] of CASES) test(title, async () => assert.equal(await check(given), expected))
