import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { checkByTable } from './parameter-rules.ts'
import {
  type LiveSetting,
  planSettings,
  runsWith,
  type Setting,
  type SettingTrialResult,
  type SettingVerdict,
  settingsToTry,
  strongestAction,
} from './settings-plan.ts'

const VERSION = 170000
const row = (name: string, setting: string, vartype: string, more: Partial<LiveSetting> = {}): LiveSetting => ({
  name,
  setting,
  vartype,
  unit: null,
  changedBy: 'reload',
  source: 'other',
  ...more,
})
const DEFAULTS: readonly LiveSetting[] = [
  row('work_mem', '4096', 'integer', { unit: 'kB' }),
  row('shared_buffers', '16384', 'integer', { unit: '8kB', changedBy: 'restart' }),
  row('wal_buffers', '512', 'integer', { unit: '8kB', changedBy: 'restart' }),
  row('synchronous_commit', 'on', 'enum'),
  row('DateStyle', 'ISO, MDY', 'string'),
  row('log_timezone', 'GMT', 'string'),
  row('block_size', '8192', 'integer', { changedBy: 'nothing' }),
  row('of_a_vendor', '1', 'integer'),
]
const byName = <T extends { readonly name: string }>(list: readonly T[]): Map<string, T> =>
  new Map(list.map((one) => [one.name.toLowerCase(), one]))

interface Case {
  readonly wanted: string | null
  readonly written?: string
  /** The columns in which the server's row of pg_settings differs from that in `DEFAULTS`; `null`: no server runs. */
  readonly live?: Partial<LiveSetting> | null
  readonly trial?: SettingTrialResult | null
}

const OWN = { source: 'agent' } as const

/** The last column has the action, the planned value, and why the wanted value is left out. */
const CASES: readonly (readonly [what: string, name: string, facts: Case, verdict: string])[] = [
  [
    'is wanted with its present value in another unit',
    'work_mem',
    { wanted: '4MB', written: '4096', live: OWN },
    'nothing 4MB',
  ],
  ['is wanted with another value', 'Work_Mem', { wanted: '5MB', written: '4MB', live: OWN }, 'reload 5MB'],
  ['is wanted with another value', 'shared_buffers', { wanted: '1GB' }, 'restart 1GB'],
  [
    'is changed, but was set on the command line',
    'work_mem',
    { wanted: '5MB', live: { source: 'command line' } },
    'restart 5MB',
  ],
  ['is newly configured with its running value', 'work_mem', { wanted: '4MB' }, 'reload 4MB'],
  ['is already written, and waits for a restart', 'shared_buffers', { wanted: '1GB', written: '1GB' }, 'nothing 1GB'],
  [
    'is changed back before the restart',
    'shared_buffers',
    { wanted: '128MB', written: '1GB', live: OWN },
    'reload 128MB',
  ],
  ['is removed again before the restart', 'shared_buffers', { wanted: null, written: '1GB' }, 'reload null'],
  ['is removed after it took effect', 'shared_buffers', { wanted: null, written: '128MB', live: OWN }, 'restart null'],
  ['was added to postgresql.conf by hand', 'work_mem', { wanted: null, live: OWN }, 'reload null'],
  ['was changed in postgresql.conf by hand', 'work_mem', { wanted: '5MB', written: '5MB', live: OWN }, 'reload 5MB'],
  ['is neither configured nor set by the agent', 'work_mem', { wanted: null }, 'none'],
  [
    'is overridden by ALTER SYSTEM',
    'work_mem',
    { wanted: '5MB', written: '5MB', live: { source: 'alter system' } },
    'nothing 5MB',
  ],
  ['stays at -1, for an automatic size', 'wal_buffers', { wanted: '-1', written: '-1' }, 'nothing -1'],
  [
    'is changed from -1 to the size that the server chose',
    'wal_buffers',
    { wanted: '4MB', written: '-1' },
    'nothing 4MB',
  ],
  ['is changed from -1 to another size', 'wal_buffers', { wanted: '8MB', written: '-1' }, 'restart 8MB'],
  [
    'is written as True and shown as on',
    'synchronous_commit',
    { wanted: 'True', written: 'True', live: OWN },
    'nothing True',
  ],
  [
    'is shown by the server in another spelling',
    'datestyle',
    { wanted: 'iso,mdy', written: 'iso,mdy', live: OWN },
    'nothing iso,mdy',
  ],
  ['is a custom parameter that is unchanged', 'my.own', { wanted: 'a', written: 'a', trial: null }, 'nothing a'],
  ['is a custom parameter that is changed', 'my.own', { wanted: 'b', written: 'a' }, 'reload b'],
  ['is a custom parameter that is removed', 'my.own', { wanted: null, written: 'a' }, 'reload null'],
  [
    'is below the minimum, which is already in force',
    'work_mem',
    { wanted: '1', written: '64', live: { ...OWN, setting: '64' } },
    'nothing 64',
  ],
  ['is newly configured with an invalid value', 'work_mem', { wanted: 'lots' }, 'nothing null invalid value'],
  [
    'is changed to an invalid value',
    'work_mem',
    { wanted: 'lots', written: '4MB', live: OWN },
    'reload null invalid value',
  ],
  [
    'is new, and the program postgres refuses its value',
    'log_timezone',
    { wanted: 'Mars', trial: 'refused value' },
    'nothing null refused value',
  ],
  [
    'is changed to a value that the program postgres refuses',
    'log_timezone',
    { wanted: 'Mars', written: 'GMT', live: OWN, trial: 'refused value' },
    'nothing GMT refused value',
  ],
  [
    'is already written with a value that the program postgres now refuses',
    'log_timezone',
    { wanted: 'Mars', written: 'Mars', live: null, trial: 'refused value' },
    'reload null refused value',
  ],
  [
    'is configured for a start, and the program postgres calls it read-only',
    'block_size',
    { wanted: '8192', live: null, trial: 'read-only' },
    'nothing null read-only',
  ],
  [
    'is read-only according to the running server alone',
    'block_size',
    { wanted: '8192', trial: null },
    'nothing null read-only',
  ],
  [
    'is not in the parameter table, but the program postgres accepts it',
    'of_a_vendor',
    { wanted: '2', live: null },
    'reload 2',
  ],
  [
    'is not in the parameter table, but the running server has it',
    'of_a_vendor',
    { wanted: '2', trial: null },
    'reload 2',
  ],
  [
    'is not in the parameter table, and neither a server nor the program postgres was asked',
    'of_a_vendor',
    { wanted: '2', live: null, trial: null },
    'nothing null unconfirmed name',
  ],
  [
    'is known to the updated program postgres, but not to the running server',
    'of_an_update',
    { wanted: '2' },
    'nothing null unknown name',
  ],
  ['is changed, and pg_settings does not show it', 'hidden', { wanted: '2', written: '1' }, 'reload 2'],
  [
    'is unknown to this build of PostgreSQL',
    'extension_destdir',
    { wanted: '/x', trial: 'unknown name' },
    'nothing null unknown name',
  ],
  [
    'is a directive rather than a parameter',
    'include',
    { wanted: '/x', live: null, trial: null },
    'nothing null unknown name',
  ],
]

for (const [what, name, { wanted, written, live = {}, trial = 'accepted' }, expected] of CASES)
  test(`if ${name} ${what}, the plan (action, value to write, reason for rejecting the wanted value) is: ${expected}`, () => {
    const key = name.toLowerCase()
    const verdicts = planSettings({
      wanted: wanted === null ? [] : [{ name, value: wanted }],
      version: VERSION,
      trials: new Map(trial ? [[key, trial]] : []),
      written: byName(written === undefined ? [] : [{ name, value: written }]),
      live: live && byName(DEFAULTS.map((one) => (one.name.toLowerCase() === key ? { ...one, ...live } : one))),
    })
    const shown = verdicts.map(({ action, value, leftOut }) => `${action} ${value} ${leftOut?.reason ?? ''}`.trim())
    assert.equal(shown.join() || 'none', expected)
  })

const VALUES: Readonly<Record<string, readonly string[]>> = {
  work_mem: ['4MB', '4096', '5MB', '1', 'lots'],
  shared_buffers: ['128MB', '1GB', '12XB'],
  synchronous_commit: ['True', 'on', 'local', 'sometimes'],
  log_timezone: ['GMT', 'UTC', 'Mars'],
  block_size: ['8192'],
  of_a_vendor: ['1', '2'],
  no_such: ['1'],
  'my.own': ['a', 'b'],
}

function trialOf({ name, value }: Setting): SettingTrialResult {
  if (name === 'no_such') return 'unknown name'
  if (name === 'block_size') return 'read-only'
  return value === 'Mars' || checkByTable(name, value, VERSION)?.complaint ? 'refused value' : 'accepted'
}

test('after any series of configuration changes, the planned postgresql.conf has nothing that PostgreSQL refuses, and one reload or restart is enough', () => {
  const values = Object.entries(VALUES).map(([name, list]) => [name, fc.constantFrom(...list)] as const)
  const step = fc.tuple(fc.record(Object.fromEntries(values), { requiredKeys: [] }), fc.boolean())
  const property = fc.property(fc.array(step, { maxLength: 6 }), fc.subarray(['work_mem']), (steps, altered) => {
    let written = new Map<string, Setting>()
    let live = byName(
      DEFAULTS.map((one) => (altered.includes(one.name) ? { ...one, source: 'alter system' as const } : one)),
    )
    const load = (isRestart: boolean): void => {
      const loaded = DEFAULTS.map((initial): LiveSetting => {
        const key = initial.name.toLowerCase()
        const [present = initial, line] = [live.get(key), written.get(key)]
        if (present.source === 'alter system' || (present.changedBy === 'restart' && !isRestart)) return present
        return line ? { ...initial, setting: line.value, source: 'agent' } : initial
      })
      live = byName(loaded)
    }
    for (const [configuration, restarts] of steps) {
      const wanted = Object.entries(configuration).map(([name, value = '']) => ({ name, value }))
      const trials = new Map(settingsToTry(wanted, VERSION).map((one) => [one.name, trialOf(one)]))
      const plan = (): readonly SettingVerdict[] => planSettings({ wanted, version: VERSION, trials, written, live })
      const verdicts = plan()
      const lines = verdicts.flatMap(({ name, value }) => (value === null ? [] : [{ name, value }]))
      for (const line of lines) assert.equal(trialOf(line), 'accepted')
      for (const [i, wish] of wanted.entries())
        assert.equal(verdicts[i]?.warning === null, trialOf(wish) === 'accepted')
      if (strongestAction(verdicts) !== 'nothing') written = byName(lines)
      load(restarts)
      assert.equal(strongestAction(plan()), 'nothing')
      for (const { name, value } of lines) {
        const present = live.get(name)
        if (!present || altered.includes(name) || (present.changedBy === 'restart' && !restarts)) continue
        assert.ok(runsWith(present, value), name)
      }
    }
  })
  fc.assert(property, { seed: 1, numRuns: 500 })
})
