import assert from 'node:assert/strict'
import { test } from 'node:test'
import { recoveryDifferenceOf, recoverySettingsFromLines } from './recovery-difference.ts'
import { STANDBY_DEFAULTS } from './recovery-names.ts'
import type { LiveSetting } from './settings-plan.ts'

type Lines = Readonly<Record<string, string>>

const FOLLOWS = { ...STANDBY_DEFAULTS, primary_conninfo: 'host=a', primary_slot_name: 'n' }
const NONE = 'none none none none'
const RELOAD = 'reload reload reload reload'
const RESTART = 'restart restart restart restart'
const FROM_13 = 'restart reload reload reload'

/**
 * Each case has the wanted and the present recovery settings, as far as they differ from `FOLLOWS`, and the action that PostgreSQL 12, 13, 14 and
 * 16 then need. `source` is where the present settings come from.
 */
const CASES: readonly (readonly [wanted: Lines, present: Lines, result: string, source?: LiveSetting['source']])[] = [
  [{}, {}, NONE],
  [{ primary_conninfo: 'host=b' }, {}, FROM_13],
  [{ primary_conninfo: 'host=b' }, {}, FROM_13, 'alter system'],
  [{ primary_conninfo: 'host=b' }, {}, RESTART, 'command line'],
  [{ primary_conninfo: '' }, {}, FROM_13, 'other'],
  [{ primary_slot_name: '' }, {}, FROM_13],
  [{ primary_conninfo: '', primary_slot_name: '' }, { primary_conninfo: '' }, NONE],
  [{ restore_command: 'b' }, { restore_command: 'a' }, 'restart restart reload reload'],
  [{}, { restore_command: 'a' }, 'restart restart reload reload'],
  [{}, { restore_command: 'a' }, 'restart restart reload reload', 'alter system'],
  [{}, { archive_cleanup_command: 'a' }, RELOAD],
  [{}, { archive_cleanup_command: 'a' }, RELOAD, 'alter system'],
  [{}, { archive_cleanup_command: 'a' }, NONE, 'other'],
  [{ archive_cleanup_command: '' }, { archive_cleanup_command: 'a' }, RELOAD, 'other'],
  [{ recovery_min_apply_delay: '5min' }, { recovery_min_apply_delay: '300000' }, NONE],
  [{ recovery_min_apply_delay: '5min' }, {}, RELOAD],
  [{ recovery_min_apply_delay: 'long' }, {}, NONE],
  [{ promote_trigger_file: 'a' }, {}, 'reload reload reload none'],
  [{}, { recovery_target_name: 'a' }, RESTART],
  [{}, { recovery_target_timeline: '2' }, RESTART, 'other'],
  [{ work_mem: '1MB' }, { recovery_target_action: 'promote', recovery_target_inclusive: 'off' }, NONE],
]

for (const [wanted, present, result, source = 'agent'] of CASES)
  test(`changing the recovery settings ${JSON.stringify(present)} (set by '${source}') to ${JSON.stringify(wanted)} needs on PostgreSQL 12, 13, 14 and 16: ${result}`, () => {
    const settings = Object.entries({ ...FOLLOWS, ...wanted }).map(([name, value]) => ({ name, value }))
    const found = [120000, 130000, 140000, 160000].map((version) => {
      const rows = recoverySettingsFromLines(new Map(Object.entries({ ...FOLLOWS, ...present })), version)
      return recoveryDifferenceOf(
        settings,
        rows.map((row) => ({ ...row, source })),
        version,
      )
    })
    assert.equal(found.join(' '), result)
  })
