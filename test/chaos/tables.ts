import { randomBytes } from 'node:crypto'
import type { Member } from '../harness/member.ts'
import { query, type Row } from '../harness/sql.ts'
import { QUIET } from '../harness/writing-client.ts'
import type { FinalState } from './history.ts'

export const ACCOUNTS = 20
export const OPENING_BALANCE = 1000

/** No client writes to these tables, so no full-page image in the WAL would repair a damaged page and hide the damage. */
export const COLD_TABLES = ['cold', 'cold_elsewhere']
export const CHANGE_COLD_TABLES = COLD_TABLES.map((name) => `UPDATE ${name} SET n = n + 1 WHERE id % 10 = 0`).join('; ')
const coldTable = (name: string): string =>
  `CREATE TABLE ${name} (id int PRIMARY KEY, n int); INSERT INTO ${name} SELECT generate_series(1, 10000), 0`

/** Gives the next checkpoint or restartpoint 400 files to sync. */
export const DIRTY_MANY_FILES = `DO $$ BEGIN FOR i IN 1..400 LOOP
  EXECUTE format('CREATE TABLE IF NOT EXISTS small%s (); INSERT INTO small%1$s DEFAULT VALUES', i); END LOOP; END $$`

const SCHEMA = `
  CREATE EXTENSION amcheck;
  ${COLD_TABLES.map(coldTable).join('; ')};
  CREATE TABLE written (id bigint PRIMARY KEY, client text NOT NULL);
  CREATE TABLE account (id int PRIMARY KEY, balance bigint NOT NULL);
  INSERT INTO account SELECT id, ${OPENING_BALANCE} FROM generate_series(1, ${ACCOUNTS}) id;
  CREATE TABLE transfer (id bigint PRIMARY KEY, debtor int NOT NULL, creditor int NOT NULL, amount int NOT NULL);
  CREATE TABLE list (id int PRIMARY KEY, items bigint[] NOT NULL);
  CREATE TABLE ballast (filler text NOT NULL) WITH (fillfactor = 25);
  INSERT INTO ballast SELECT '' FROM generate_series(1, 500)`

/** Clients use an ordinary role, because a primary that admits no clients yet still admits the superuser. */
export const APPLICATION = { user: 'application', password: randomBytes(12).toString('hex') } as const

const ROLE = [
  `CREATE ROLE ${APPLICATION.user} LOGIN PASSWORD '${APPLICATION.password}' IN ROLE pg_monitor`,
  `GRANT ALL ON ALL TABLES IN SCHEMA public TO ${APPLICATION.user}`,
  ...Object.entries(QUIET).map(([name, value]) => `ALTER ROLE ${APPLICATION.user} SET ${name} = ${value}`),
].join('; ')

/** Writes about 150 kB of WAL in small records, and leaves the table at its size. */
export const CHURN = 'UPDATE ballast SET filler = repeat(md5(filler), 7)'

/** Selects the WAL position of a write, and the name of its segment, which begins with the timeline. */
export const PLACE = 'pg_current_wal_insert_lsn()::text AS lsn, pg_walfile_name(pg_current_wal_insert_lsn()) AS file'
export const STANDBYS = "current_setting('synchronous_standby_names') AS standbys"

/** @param tablespace an empty directory on every host */
export async function createTables(primary: Member, tablespace: string | null = null): Promise<void> {
  await read(primary, `${SCHEMA}; ${ROLE}`)
  if (tablespace !== null) {
    await read(primary, `CREATE TABLESPACE elsewhere LOCATION '${tablespace}'`)
    const moved = ['TABLE cold_elsewhere', 'TABLE transfer', 'INDEX written_pkey']
    await read(primary, moved.map((relation) => `ALTER ${relation} SET TABLESPACE elsewhere`).join('; '))
  }
  await read(primary, `VACUUM FREEZE ${COLD_TABLES.join(', ')}`)
  await read(primary, 'CHECKPOINT')
}

/** @param row the result of a statement that returned `PLACE` */
export function placeOf(row: Row | undefined): { readonly position: number; readonly timeline: number } {
  const [high = '0', low = '0'] = String(row?.['lsn']).split('/')
  return {
    position: Number.parseInt(high, 16) * 2 ** 32 + Number.parseInt(low, 16),
    timeline: Number.parseInt(String(row?.['file']).slice(0, 8), 16),
  }
}

/** @param names a value of `synchronous_standby_names` */
export function standbysOf(names: string): number {
  return names === '' ? 0 : Number(/^(?:ANY |FIRST )?(\d+) ?\(/i.exec(names)?.[1] ?? 1)
}

/** The time limit for reading a table at the end. It is long, because an hour's run writes hundreds of thousands of rows. */
const READ_LIMIT_MS = 120_000

const read = ({ server }: Pick<Member, 'server'>, sql: string): Promise<readonly Row[]> =>
  query(server, sql, [], READ_LIMIT_MS)

export async function readFinalState(primary: Pick<Member, 'server'>): Promise<FinalState> {
  const rows = await read(primary, 'SELECT id FROM written')
  const transfers = await read(primary, 'SELECT id, debtor, creditor, amount FROM transfer')
  const accounts = await read(primary, 'SELECT id, balance FROM account')
  const lists = await read(primary, 'SELECT id, items FROM list')
  return {
    rows: new Set(rows.map((row) => Number(row['id']))),
    transfers: new Map(
      transfers.map((row) => [
        Number(row['id']),
        { from: Number(row['debtor']), to: Number(row['creditor']), amount: Number(row['amount']) },
      ]),
    ),
    balances: new Map(accounts.map((row) => [Number(row['id']), Number(row['balance'])])),
    lists: new Map(lists.map((row) => [Number(row['id']), (row['items'] as readonly unknown[]).map(Number)])),
  }
}
