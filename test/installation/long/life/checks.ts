// The checks that must pass after each step of the lifecycle test (docs/development/life.md).
import assert from 'node:assert/strict'
import { assertRows, commits, reconnects } from './ledger.ts'
import { eventually, type Life } from './life.ts'
import { checkStatus, leaderOf } from './replication.ts'
import { checkWindow } from './window.ts'

/** @param away the members that do not stream by design */
export async function checkAll(life: Life, away: readonly string[] = []): Promise<void> {
  const present = (names: readonly string[]): readonly string[] => names.filter((name) => !away.includes(name))
  const rows = await commits(life)
  await reconnects(life)
  const sites = life.state.sites.filter(({ servers }) => present(servers).length > 0)
  for (const site of sites) await leaderOf(life, site, away)
  for (const name of present(life.servers)) {
    const found = await eventually(`${name} has replayed the last row`, async () => {
      const ids = await life.sql(name, 'SELECT id FROM ledger', 'shop')
      assert.ok(ids.includes(rows.at(-1)?.id ?? ''))
      return ids
    })
    assertRows(life, rows, rows.length, found, name)
  }
  await checkWindow(life, await leaderOf(life, life.active, away), present(life.active.servers))
  for (const site of sites) await checkStatus(life, site, away)
}
