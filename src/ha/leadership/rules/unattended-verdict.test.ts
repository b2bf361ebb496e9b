import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../../cluster/time.ts'
import type { Suspect } from '../../state/free-lock.ts'
import { serverAt } from '../../upstream.ts'
import { type Evidence, judgeUnattended } from './unattended-verdict.ts'

const suspect: Suspect = {
  name: 'a',
  sign: 'lease-may-run',
  server: serverAt('a', { host: 'a', port: '5432' }),
  isPrimary: false,
  heardAt: 1000 as Instant,
  since: 1000 as Instant,
}
const SILENT: Evidence = {
  suspect,
  wasSuspected: false,
  role: 'unknown',
  ignoresWeakSigns: false,
  hasReplied: false,
  isReceiving: false,
  isSender: false,
  now: 5000 as Instant,
}
const WAL = { isReceiving: true, isSender: true }

// The outcome is the role, the milliseconds of silence, and how the next cycle remembers the server.
const CASES: readonly (readonly [string, Partial<Evidence>, string])[] = [
  ['answers as a primary', { role: 'primary' }, 'primary 0 primary'],
  ['answers as a standby', { role: 'standby', suspect: { ...suspect, isPrimary: true } }, 'standby 0 forgotten'],
  ['refuses the connection', { role: 'not-running', ...WAL }, 'not-running 0 forgotten'],
  ['is being restored by hand', { role: 'restoring' }, 'restoring 0 suspected'],
  ['refuses the login while it streams', { hasReplied: true }, 'primary 0 primary'],
  [
    'replies although its agent says that it is stopped',
    { hasReplied: true, ignoresWeakSigns: true },
    'unknown 4000 suspected',
  ],
  ['has sent WAL before the first cycle of the election', WAL, 'unknown 4000 suspected slow'],
  ['has sent WAL since the last cycle of the election', { ...WAL, wasSuspected: true }, 'unknown 0 primary slow'],
  [
    'has no lease guard, and has sent WAL',
    { ...WAL, suspect: { ...suspect, sign: 'no-lease-guard' } },
    'unknown 0 primary slow',
  ],
  [
    'is not the source of the WAL that arrives',
    { isReceiving: true, wasSuspected: true },
    'unknown 4000 suspected slow',
  ],
  ['is silent', {}, 'unknown 4000 suspected'],
  [
    'is silent after it has answered as a primary',
    { suspect: { ...suspect, isPrimary: true } },
    'unknown 4000 primary slow',
  ],
]

for (const [what, evidence, expected] of CASES)
  test(`an old primary that ${what} is judged as: ${expected}`, () => {
    const { server, suspect: kept } = judgeUnattended({ ...SILENT, ...evidence })
    const memory = kept === null ? 'forgotten' : kept.isPrimary ? 'primary' : 'suspected'
    assert.equal(`${server.role} ${server.silentMs} ${memory}${server.isSlow ? ' slow' : ''}`, expected)
  })
