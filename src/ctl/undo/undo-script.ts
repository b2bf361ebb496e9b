/* Writes an SQL script with what a copy has and production lacks for some tables. Both servers are only read. */
import { createReadStream, createWriteStream } from 'node:fs'
import { rename } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { securityVariables } from '../../cluster/connections/libpq-security.ts'
import { sessionOptions } from '../../cluster/connections/session-settings.ts'
import { quoteLiteral } from '../../cluster/text/sql.ts'
import { withScratchFolder } from '../../files/scratch.ts'
import { appendFile, writeFile } from '../../files/write.ts'
import { runTool } from '../../pg-tools/tool.ts'
import { CtlError } from '../errors.ts'
import type { LeaderServer } from '../upgrade/leader-server.ts'
import { type DumpEntry, isRelation, parseContents, type Selection, selectMissing } from './missing-objects.ts'

const TOOL_LIMIT_MS = 86_400_000

export interface UndoRequest {
  readonly copy: LeaderServer
  readonly production: LeaderServer
  readonly database: string
  /** As in SQL: optionally with a schema, and quoted where case matters. */
  readonly tables: readonly string[]
  readonly output: string
  readonly binDir: string
  readonly signal: AbortSignal
}

export interface UndoSummary extends Selection {
  readonly merged: readonly MergedTable[]
  /** The tables whose rows no backup has, so that they are empty in the copy. */
  readonly unlogged: readonly string[]
}

const HEADER = `-- What the copy has and production lacks. Read it, then run it with psql as a superuser. It is one transaction.
\\set ON_ERROR_STOP on
BEGIN;
SET client_encoding = 'UTF8';
SET search_path = '';
SET DateStyle = 'ISO, MDY';
SET IntervalStyle = postgres;
SET extra_float_digits = 3;
SET xmloption = content;
SET statement_timeout = 0;
`

export async function writeUndoScript(request: UndoRequest): Promise<UndoSummary> {
  const { copy, production, output } = request
  const named = await namedTables(request)
  return withScratchFolder({ prefix: '.matriarch-undo-', places: [dirname(output)] }, async (folder) => {
    const [dump, script, part] = [join(folder, 'copy.dump'), join(folder, 'script'), join(folder, 'part')]
    const contents = async (server: LeaderServer, file: string): Promise<readonly DumpEntry[]> => {
      await run(
        request,
        server,
        'pg_dump',
        '--schema-only',
        '--format=custom',
        '--encoding=UTF8',
        '--lock-wait-timeout=30s',
        `--file=${file}`,
        '-w',
      )
      return parseContents(await run(request, null, 'pg_restore', '--list', '--verbose', file))
    }
    const selection = selectMissing(
      await contents(copy, dump),
      await contents(production, join(folder, 'production.dump')),
      named,
    )
    const { missing } = selection
    const oidsOf = (kind: Parameters<typeof isRelation>[1]): number[] =>
      missing.filter((one) => isRelation(one, kind)).map(({ oid }) => oid)
    const created = oidsOf('TABLE')
    const surviving = named.filter((oid) => !created.includes(oid))
    const merged = await withTriggers(request, await tablesWithRows(request, surviving))

    const appendPart = (): Promise<void> => pipeline(createReadStream(part), createWriteStream(script, { flags: 'a' }))
    const appendDefinitions = async (entries: readonly DumpEntry[]): Promise<void> => {
      if (entries.length === 0) return
      await writeFile(join(folder, 'list'), entries.map(({ id }) => `${id};\n`).join(''))
      await run(request, null, 'pg_restore', `--use-list=${join(folder, 'list')}`, `--file=${part}`, dump)
      await appendPart()
    }
    const appendRows = async ({ name, columns }: CopiedTable, into: string): Promise<void> => {
      await appendFile(script, `\nCOPY ${into} (${columns.join(', ')}) FROM stdin;\n`)
      await run(
        request,
        copy,
        'psql',
        '-Xqw',
        `--output=${part}`,
        `--command=COPY ${name} (${columns.join(', ')}) TO STDOUT`,
      )
      await appendPart()
      await appendFile(script, '\\.\n')
    }

    // A partition is attached after it has its indexes. A parent that has survived would otherwise create them a second time.
    const attachments = missing.filter(({ title }) => title.startsWith('TABLE ATTACH '))
    const indexes = missing.filter(({ title, oid }) => oid !== 0 && /^(?:INDEX|CONSTRAINT) /.test(title))
    const afterRows = new Set([...indexes, ...attachments])
    const others = missing.filter((one) => !afterRows.has(one))
    const postData = new Set(
      parseContents(await run(request, null, 'pg_restore', '--list', '--section=post-data', dump)).map(({ id }) => id),
    )
    await writeFile(script, HEADER, { mode: 0o600 })
    await appendDefinitions(others.filter(({ id }) => !postData.has(id)))
    for (const table of await tablesWithRows(request, created)) await appendRows(table, table.name)
    await appendDefinitions([...afterRows])
    for (const table of merged) {
      await appendFile(script, stagingStatement(table))
      await appendRows(table, table.staging)
    }
    await appendFile(
      script,
      mergeStatements(merged) + (await sequenceStatements(request, oidsOf('SEQUENCE'), surviving)),
    )
    await appendDefinitions(others.filter(({ id }) => postData.has(id)))
    await appendFile(script, `${await refreshStatements(request, oidsOf('MATERIALIZED VIEW'))}COMMIT;\n`)
    const unlogged = await copy.rows(
      request.database,
      `SELECT oid::regclass FROM pg_class WHERE oid = ANY (${oidArray([...created, ...surviving])}) AND relpersistence = 'u'`,
    )
    await rename(script, output)
    return { ...selection, merged, unlogged: unlogged.map(String) }
  })
}

/** The OIDs of the named tables and of their partitions and children. */
async function namedTables({ copy, database, tables }: UndoRequest): Promise<readonly number[]> {
  const oids: number[] = []
  for (const table of tables) {
    const found = await copy.rows(
      database,
      `SELECT c.oid, c.oid::regclass FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, parse_ident(${quoteLiteral(table)}) given
        WHERE relkind IN ('r', 'p') AND given IN (ARRAY[relname::text], ARRAY[nspname::text, relname::text])`,
    )
    if (found.length === 0)
      throw new CtlError(
        `The copy has no table ${table} in the database ${database}. Check the name, or make a copy from before an earlier commit`,
      )
    if (found.length > 1)
      throw new CtlError(`--table ${table}: choose one of ${found.map(([, name]) => name).join(', ')}`)
    oids.push(Number(found[0]?.[0]))
  }
  const family = await copy.rows(
    database,
    `WITH RECURSIVE family (oid) AS (SELECT unnest(${oidArray(oids)}) UNION SELECT inhrelid FROM pg_inherits JOIN family ON inhparent = oid) TABLE family`,
  )
  return family.map(([oid]) => Number(oid))
}

async function tablesWithRows(
  { copy, database }: UndoRequest,
  oids: readonly number[],
): Promise<readonly CopiedTable[]> {
  const rows = await copy.rows(
    database,
    `SELECT c.oid::regclass, json_agg(quote_ident(attname) ORDER BY attnum) FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
      WHERE c.oid = ANY (${oidArray(oids)}) AND relkind = 'r' AND attnum > 0 AND NOT attisdropped AND attgenerated = '' GROUP BY c.oid ORDER BY c.oid`,
  )
  return rows.map(([name, columns]) => ({ name: String(name), columns: JSON.parse(String(columns)) as string[] }))
}

function withTriggers(
  { production, database }: UndoRequest,
  tables: readonly CopiedTable[],
): Promise<readonly MergedTable[]> {
  return Promise.all(
    tables.map(async (table, i) => {
      // Before PostgreSQL 15, a trigger that a partition has from its parent counts as internal.
      const triggers = await production.rows(
        database,
        `SELECT quote_ident(tgname), CASE tgenabled WHEN 'A' THEN 'ENABLE ALWAYS' ELSE 'ENABLE' END FROM pg_trigger
          WHERE tgrelid = ${quoteLiteral(table.name)}::regclass AND (NOT tgisinternal OR tgconstraint = 0) AND tgenabled IN ('O', 'A')`,
      )
      return {
        ...table,
        staging: `pg_temp.copied_${i}`,
        triggers: triggers.map(([name, enable]) => ({ name: String(name), enable: String(enable) })),
      }
    }),
  )
}

/** The sequences of surviving tables count too, because TRUNCATE can restart them. */
async function sequenceStatements(
  { copy, database }: UndoRequest,
  sequences: readonly number[],
  tables: readonly number[],
): Promise<string> {
  const rows = await copy.rows(
    database,
    `SELECT seqrelid::regclass, pg_sequence_last_value(seqrelid) FROM pg_sequence WHERE seqrelid = ANY (${oidArray(sequences)}) OR seqrelid IN
      (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjid = ANY (${oidArray(tables)}))`,
  )
  return rows.map(([name, value]) => (value ? sequenceStatement(String(name), value) : '')).join('')
}

async function refreshStatements({ copy, database }: UndoRequest, views: readonly number[]): Promise<string> {
  const rows = await copy.rows(
    database,
    `SELECT oid::regclass FROM unnest(${oidArray(views)}) WITH ORDINALITY given (oid, place) JOIN pg_class USING (oid) WHERE relispopulated ORDER BY place`,
  )
  return rows.map(([name]) => `REFRESH MATERIALIZED VIEW ${name};\n`).join('')
}

function oidArray(oids: readonly number[]): string {
  return `'{${oids.join()}}'::oid[]`
}

/** The login goes into the environment, where a database's name cannot be taken for a connection string. */
async function run(
  { binDir, database, signal }: UndoRequest,
  server: LeaderServer | null,
  program: string,
  ...args: readonly string[]
): Promise<string> {
  const login = server?.login
  const env = login && {
    ...securityVariables(login.security),
    ...(login.password !== null && { PGPASSWORD: login.password }),
    PGHOST: login.host,
    PGPORT: login.port,
    PGUSER: login.user,
    PGDATABASE: database,
    PGCLIENTENCODING: 'UTF8',
    PGCONNECT_TIMEOUT: '10',
    PGOPTIONS: sessionOptions({ major: 0, isSuperuser: true }),
  }
  const outcome = await runTool([join(binDir, program), ...args], {
    limitMs: TOOL_LIMIT_MS,
    signal,
    env: env ?? {},
    reasonAt: /\berror: /i,
  })
  if (outcome.kind === 'failed') throw new CtlError(`No script was written: ${outcome.reason}`)
  return outcome.output
}

/* The statements of an undo script that bring back rows and sequences. They compare with production when the script runs, so later writes stay. */

/** All names are quoted and qualified. */
interface CopiedTable {
  readonly name: string
  /** The columns that are not generated. */
  readonly columns: readonly string[]
}

/** A table that production still has. */
interface MergedTable extends CopiedTable {
  /** The temporary table that takes the copy's rows. */
  readonly staging: string
  /** The user's triggers that fire in production, each with the words that enable it again. */
  readonly triggers: readonly { readonly name: string; readonly enable: string }[]
}

function stagingStatement({ name, columns, staging }: MergedTable): string {
  return `CREATE TEMPORARY TABLE ${staging} ON COMMIT DROP AS SELECT ${columns.join(', ')} FROM ONLY ${name} WITH NO DATA;\n`
}

/** One statement fills all tables, because foreign keys between them are checked at its end. */
function mergeStatements(tables: readonly MergedTable[]): string {
  if (tables.length === 0) return ''
  const steps = tables.map(({ name, columns, staging }, i) => {
    // Rows are compared as text, because not every type has an equality.
    const rowsOf = (table: string): string => `SELECT ROW(${columns.join(', ')})::text FROM ONLY ${table}`
    return `lacking_${i} (line) AS (${rowsOf(staging)} EXCEPT ALL ${rowsOf(name)}),
  inserted_${i} AS (INSERT INTO ${name} (${columns.join(', ')}) OVERRIDING SYSTEM VALUE
    SELECT (parsed).* FROM (SELECT line::${staging} AS parsed FROM lacking_${i} OFFSET 0) lines ON CONFLICT DO NOTHING RETURNING 1)`
  })
  const counts = tables.map(
    ({ name }, i) =>
      `SELECT ${quoteLiteral(name)} AS "table", count(*) AS "rows inserted", (SELECT count(*) FROM lacking_${i}) - count(*) AS "skipped, key in use" FROM inserted_${i}`,
  )
  const alter = (verb?: string): string =>
    tables
      .flatMap(({ name, triggers }) =>
        triggers.map((one) => `ALTER TABLE ONLY ${name} ${verb ?? one.enable} TRIGGER ${one.name};\n`),
      )
      .join('')
  return `
-- These tables still exist. They get the rows that they lack, without their triggers. A row whose key is in use is skipped, and counted.
${alter('DISABLE')}WITH ${steps.join(',\n  ')}
${counts.join('\nUNION ALL ')};
SET CONSTRAINTS ALL IMMEDIATE;
${alter()}`
}

/** Moves a sequence to the copy's value, and never back. */
function sequenceStatement(name: string, value: string): string {
  const sequence = `${quoteLiteral(name)}::regclass`
  return `SELECT setval(seqrelid, ${value}) FROM pg_sequence WHERE seqrelid = ${sequence}
  AND coalesce(sign(seqincrement::numeric) * (${value}::numeric - pg_sequence_last_value(seqrelid)) > 0, true);\n`
}
