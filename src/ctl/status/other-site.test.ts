import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import type { SeenMember } from '../../diagnostics/status/facts.ts'
import { readReport } from '../../diagnostics/status/reading/report.ts'
import { clusterStateOf } from '../../diagnostics/status/state.ts'
import { SITE_FAULTS } from '../../ports/other-site.ts'
import { statusScreen } from './screen.ts'

const EAST = { host: '192.0.2.11,192.0.2.12,192.0.2.13' }

test('for each kind of problem with the partner site, the status screen fits 24 lines of 100 columns and includes its "Other site" line', () => {
  const config = { standby_cluster: EAST, partner_site: EAST }
  const keys = { initialize: '7', leader: 'west1', config: JSON.stringify(config) }
  const stored = Object.entries(keys).map(
    ([key, text]) => [key, { text, version: version('1'), session: null }] as const,
  )
  for (const cause of SITE_FAULTS) {
    const other_site = {
      name: 'orders',
      role: 'unknown',
      lag: { bytes: 84_000, ms: 21_000, bound: 'at_least' },
      fault: { cause, for_ms: 61_000, lasting: true, detail: '192.0.2.11:5432: no connection in time' },
    }
    const members = ['west1', 'west2', 'west3'].map((name, i): SeenMember => {
      const dashboard = i === 0 ? { holds_lock: true, other_site } : { holds_lock: false }
      const report = readReport({
        state: 'running',
        xlog: { received_location: 1 },
        replication_state: 'streaming',
        dashboard,
      })
      return { name, apiUrl: null, report, silentBecause: null, silentForMs: null }
    })
    const state = clusterStateOf({
      at: 0,
      reporter: 'west1',
      scope: 'orders-west',
      view: viewFromKeys(new Map(stored)),
      settings: clusterSettings(config, DEFAULT_TIMING),
      storeHeardMsAgo: 0,
      members,
      candidates: [{ member: 'west2', verdict: 'fit' }],
      standbysOf: () => [],
      silentLeaderRole: null,
    })
    const screen = statusScreen(state, null, 100)
    const lines = screen.trimEnd().split('\n')
    assert.ok(lines.length <= 24 && lines.every(({ length }) => length <= 100), screen)
    assert.match(screen, /^TO DO\n ! [^]*^Other site orders: /m)
    if (cause === 'silent')
      assert.match(screen, /cut link[^]*at least\s+84\s+kB[^]*\$ matriarchctl promote-cluster orders-west/)
  }
})
