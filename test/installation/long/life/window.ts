// Tests the recovery window that the cluster reports, by cloning the database to a time within it.
import assert from 'node:assert/strict'
import { parseWindow } from '../../../../src/cluster/wal/recovery-window.ts'
import { acknowledged, assertRows, commits, type Row } from './ledger.ts'
import { eventually, type Life } from './life.ts'
import { adapted, lineOf } from './manual.ts'

export const EXAMPLE_MOMENT = '2026-12-17 17:21:30+00'

/** Gets all rows so far into the WAL archive, without waiting for `archive_timeout`. @returns those rows */
async function archived(life: Life, primary: string): Promise<readonly Row[]> {
  const rows = await commits(life)
  const segment = await life.sql(primary, 'SELECT pg_walfile_name(pg_switch_wal())')
  await eventually(`${segment} is archived`, async () => {
    const done = `SELECT 1 FROM pg_ls_archive_statusdir() WHERE name <= '${segment}.ready' AND name LIKE '%.ready'`
    assert.equal(await life.sql(primary, done), '')
  })
  return rows
}

/**
 * Picks a row whose time `at` is in the recovery window: the first such row, the last, or a random one.
 * @param below only rows before this position in the ledger are picked, if the window has any
 * @returns the row's position in the ledger, and the row
 */
export function rowInWindow(life: Life, primary: string, purpose: string, below = 0): Promise<readonly [number, Row]> {
  return eventually('the recovery window reaches the present', async () => {
    const report = await life.host(primary).do('matriarchctl backups --format json')
    const intervals = parseWindow(JSON.parse(report).recovery_window)?.intervals ?? []
    assert.ok(
      intervals.some(({ isOpen }) => isOpen),
      report,
    )
    const inside = [...(await archived(life, primary)).entries()].filter(([, { at }]) =>
      intervals.some(
        ({ fromMs, untilMs, isOpen }) => Date.parse(at) >= fromMs && (isOpen || Date.parse(at) < (untilMs ?? 0)),
      ),
    )
    const random = life.random(purpose)
    const early = inside.filter(([position]) => position < below)
    const rows = early.length > 0 ? early : inside
    return random.pick(random.pick([rows.slice(0, 1), rows.slice(-1), rows, rows]))
  })
}

export async function checkWindow(life: Life, primary: string, servers: readonly string[]): Promise<void> {
  const [position, { at }] = await rowInWindow(life, primary, 'clone')
  const host = life.random('clone host').pick(servers)
  const clone = adapted(lineOf('backups', '## Recover deleted rows', 'clone'), {
    'clone orders': `clone ${life.active.cluster}`,
    [EXAMPLE_MOMENT]: at,
  })
  const output = await life.type(host, clone)
  const [, connect] = /Success: it runs\. (.*) -d postgres/.exec(output) ?? []
  const [, stop, directory] = /not needed any more: (.*), then delete (.*)/.exec(output) ?? []
  assert.ok(connect && stop && directory, output)
  const found = await life.host(host).do(`cd /; ${connect} -d shop -XAt`, 'SELECT id FROM ledger')
  assertRows(life, await acknowledged(life), position, found, `the clone at ${at}`)
  await life.type(host, `${stop} && rm -r ${directory}`)
}
