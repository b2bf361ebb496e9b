// The application, which commits one row after the other, and the rows that the database must have at each moment.
import assert from 'node:assert/strict'
import { addressOf } from './lab.ts'
import { eventually, type Life, PSQL } from './life.ts'
import { adapted, lineOf } from './manual.ts'

/** An acknowledged row. All rows before it were committed before `at`, and it was committed afterwards. */
export interface Row {
  readonly id: string
  readonly at: string
  /** The address, major version and start time of the server that took it. */
  readonly address: string
  readonly major: string
  readonly started: string
}

/** An intended loss: the database resumed at the row `resumed` without the rows from `first` on. Both are positions in the ledger. */
export interface Loss {
  readonly first: number
  readonly resumed: number
}

const INSERT = `INSERT INTO ledger DEFAULT VALUES RETURNING id, at, host(inet_server_addr()),
  current_setting('server_version_num')::int / 10000, pg_postmaster_start_time() \\watch 0.25\n`
const TABLE =
  'CREATE TABLE ledger (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), at timestamptz DEFAULT clock_timestamp())'

/** The next connection goes to the servers of the primary cluster. */
export async function pointApplication(life: Life): Promise<void> {
  const example = /"(.*)"/.exec(lineOf('quick-start', '6. Connect', 'psql'))?.[1] ?? ''
  const connection = adapted(example, {
    '192.0.2.11,192.0.2.12,192.0.2.13': life.active.servers.map(addressOf).join(),
    'user=postgres': 'user=shop',
    'orders/ca.crt': 'trusted.crt',
  })
  await life.host('app').do('cat > next && mv next connection', connection)
}

export async function startApplication(life: Life, password: string): Promise<void> {
  const app = life.host('app')
  const psql = `stdbuf -oL ${PSQL} "$(cat connection)"`
  await pointApplication(life)
  await app.do('cp orders/ca.crt trusted.crt; umask 077; cat > .pgpass', `*:*:*:shop:${password}\n`)
  await app.do(psql, TABLE)
  await app.do('cat > insert.sql; touch acknowledged', INSERT)
  const loop = `while :; do ${psql} -f insert.sql >> acknowledged; sleep 0.5; done`
  await app.do('cat > writer; setsid -f bash writer > writer.log 2>&1 < /dev/null', loop)
}

export async function acknowledged(life: Life): Promise<readonly Row[]> {
  const lines = (await life.host('app').do('cat acknowledged')).split('\n').slice(0, -1)
  return lines
    .filter((line) => line !== '')
    .map((line) => {
      const [id = '', at = '', address = '', major = '', started = ''] = line.split('|')
      return { id, at, address, major, started }
    })
}

/** Waits for a commit that began after this call. @returns all rows up to then */
export async function commits(life: Life): Promise<readonly Row[]> {
  const before = (await acknowledged(life)).length
  return eventually('the application commits', async () => {
    const rows = await acknowledged(life)
    assert.ok(rows.length > before + 1, await life.host('app').do('tail -n 4 writer.log'))
    return rows
  })
}

/** Logs in anew as the application does, because its open session would hide a wrong certificate, password or pg_hba rule. */
export async function reconnects(life: Life): Promise<void> {
  await life.host('app').do(`${PSQL} "$(cat connection)"`, 'SELECT')
}

/** The positions of the rows that the database had just before the row at `position` was committed. */
function heldBefore(position: number, losses: readonly Loss[]): ReadonlySet<number> {
  const held = new Set<number>()
  for (let next = position; next > 0; ) {
    const loss = losses.find(({ first, resumed }) => resumed === next && first < resumed)
    if (loss) next = loss.first
    else held.add(--next)
  }
  return held
}

/**
 * A row that was never acknowledged may be there or not, so only the acknowledged ones count.
 * @param found the IDs in the database, one in each line
 */
export function assertRows(life: Life, rows: readonly Row[], position: number, found: string, where: string): void {
  const [held, ids] = [heldBefore(position, life.state.losses), new Set(found.split('\n'))]
  const wrong = (isHeld: boolean): readonly Row[] =>
    rows.filter(({ id }, i) => held.has(i) === isHeld && ids.has(id) !== isHeld)
  const text = (some: readonly Row[]): string => `${some.length} rows, from ${some[0]?.at} to ${some.at(-1)?.at}`
  assert.ok(wrong(true).length === 0, `${where} lacks ${text(wrong(true))}`)
  assert.ok(wrong(false).length === 0, `${where} must not have ${text(wrong(false))}`)
}
