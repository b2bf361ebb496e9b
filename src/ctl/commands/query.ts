import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { prettyTable } from '../../terminal/pretty.ts'
import { choice, defineCommand, flag, GROUP_OPTION, optional, optionLabel, text, withDefault } from '../cli/command.ts'
import { clusterName, readSnapshot } from '../dcs/reading.ts'
import { type Target } from '../dcs/snapshot.ts'
import { CtlError, messageOf, UsageError } from '../errors.ts'
import { membersByRoleOrName, ROLE_FILTERS, type RoleFilter } from '../members/roles.ts'
import type { Session } from '../session.ts'
import type { Keywords, SqlAnswer, SqlRows, SqlSession } from '../sql/client.ts'
import { jsonValue, printValue } from '../sql/values.ts'
import { printRecords, printTsv } from '../table/format.ts'
import { askSecret } from '../term/prompts.ts'
import { printSeconds } from '../term/time-text.ts'
import { WATCH_OPTIONS, watched } from '../term/watch.ts'

const FILE = text('--file, -f', 'Read the SQL from this file; - reads standard input', 'FILENAME')

/** `matriarchctl query` runs SQL on one member, by default the leader, and prints the rows (spec ctl.md 8.4). */
export default defineCommand({
  description: 'Run SQL on a member of the cluster.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    format: withDefault(text('--format', 'How to print the rows: tsv, pretty, json, yaml or yml'), 'tsv'),
    file: FILE,
    password: flag('--password', 'Ask for the password before connecting'),
    username: text('-U, --username', 'Log in as this PostgreSQL user'),
    database: text('-d, --dbname', 'Run the SQL in this database'),
    command: text('--command, -c', 'The SQL to run'),
    delimiter: withDefault(text('--delimiter', 'What separates the columns in the format tsv'), '\t'),
    role: choice('--role, -r', ROLE_FILTERS, 'Run it on a member in this role instead of the leader'),
    member: text('--member, -m', 'Run it on the member of this name'),
    ...WATCH_OPTIONS,
  },
  async run(session, args, options) {
    const { file, command, role, member } = options
    if (role !== null && member !== null) throw new CtlError('--role and --member are mutually exclusive options')
    if (file !== null && command !== null) throw new CtlError('--file and --command are mutually exclusive options')
    const sql = file === null ? command : await readSql(session, file)
    if (sql === null) throw new CtlError('You need to specify either --command or --file')
    const password = options.password ? await askSecret(session.terminal, 'Password') : null
    const login: Keywords = {
      ...(options.username === null ? {} : { user: options.username }),
      ...(options.database === null ? {} : { dbname: options.database }),
      ...(password === null ? {} : { password }),
    }
    const cluster = clusterName(session, args.cluster)
    const render = async (): Promise<string> => {
      const snapshot = await readSnapshot(session, cluster, options.group)
      const answer = await ask(session, membersByRoleOrName(snapshot, role, member), { role, member, sql, login })
      if (answer.kind === 'failure') session.recordFailure()
      // The JSON and YAML output has no place for the error message, so the message is logged.
      if (answer.kind === 'failure' && !['tsv', 'pretty'].includes(options.format))
        session.log.warning(answer.fields.at(-1) ?? '')
      return formatAnswer(answer, options.format, options.delimiter)
    }
    await watched(session, options, render, { clears: false })
  },
})

/** Node.js holds no text that is much longer. */
const SQL_BYTES_MAX = 500 * 2 ** 20

async function readSql(session: Session, path: string): Promise<string> {
  try {
    return path === '-'
      ? await session.terminal.readAll(SQL_BYTES_MAX)
      : await session.tools.readFile(path, SQL_BYTES_MAX)
  } catch (error) {
    throw new UsageError(`Invalid value for ${optionLabel(FILE)}: ${messageOf(error)}`)
  }
}

interface QueryRequest {
  readonly role: RoleFilter | null
  readonly member: string | null
  readonly sql: string
  readonly login: Keywords
}

/** The result's rows, or a failure. A failure is printed as a single row with a time and a message, and without column names. */
type Answer = SqlRows | { readonly kind: 'failure'; readonly fields: readonly string[] }

/** Runs the SQL on the first candidate that is reachable and has the requested role. */
async function ask(session: Session, candidates: readonly Target[], question: QueryRequest): Promise<Answer> {
  const row = (message: string): Answer => ({
    kind: 'failure',
    fields: [printSeconds(session.clock.wallMs()), message],
  })
  let failure: string | null = null
  for (const candidate of candidates) {
    const { host, port } = memberAddress(candidate.member)
    if (host === null || port === null) continue
    const address = { host, port: String(port), fallback_application_name: 'Patroni ctl', connect_timeout: '5' }
    const connected = await session.sql.connect({ ...question.login, ...address })
    if (connected.kind === 'failed') {
      failure ??= errorText(connected.sqlState, connected.message)
      continue
    }
    try {
      if (!(await hasRole(connected.session, question.role))) continue
      const answer = await connected.session.run(question.sql)
      // The row has only the SQLSTATE, so the server's message is logged for the user.
      if (answer.kind === 'failed' && answer.sqlState !== null) session.log.warning(answer.message)
      return answer.kind === 'rows' ? answer : row(answerText(answer))
    } finally {
      connected.session.close()
    }
  }
  return row(failure ?? noConnectionText(question))
}

/** Asks the server whether it is a primary or a standby, because the DCS may be out of date. */
async function hasRole(sql: SqlSession, role: RoleFilter | null): Promise<boolean> {
  if (role === null || role === 'leader' || role === 'any') return true
  const answer = await sql.run('SELECT pg_catalog.pg_is_in_recovery()')
  return answer.kind === 'rows' && answer.rows[0]?.[0] === (role === 'primary' ? 'f' : 't')
}

function answerText(answer: Exclude<SqlAnswer, SqlRows>): string {
  return answer.kind === 'failed' ? errorText(answer.sqlState, answer.message) : errorText(null, 'no results to fetch')
}

function errorText(sqlState: string | null, message: string): string {
  return `ERROR, SQLSTATE: ${sqlState ?? message.replaceAll('\n', ' ')}`
}

function noConnectionText({ role, member }: QueryRequest): string {
  if (member !== null) return `No connection to member ${member} is available`
  return role === null ? 'No connection is available' : `No connection to role '${role}' is available`
}

async function formatAnswer(answer: Answer, format: string, delimiter: string): Promise<string> {
  const hasFailed = answer.kind === 'failure'
  if (format === 'json' || format === 'yaml' || format === 'yml')
    return printRecords(format, hasFailed ? [{}] : records(answer))
  const headers = hasFailed ? ['Field 1', 'Field 2'] : answer.columns.map(({ name }) => name)
  const rows = hasFailed ? [answer.fields] : texts(answer)
  if (format === 'pretty') return prettyTable(headers, rows)
  if (format !== 'tsv') return ''
  return hasFailed ? `${answer.fields.join(delimiter)}\n` : printTsv(headers, rows, delimiter)
}

function texts({ columns, rows }: SqlRows): string[][] {
  return rows.map((row) => row.map((value, i) => printValue(value, columns[i]?.typeOid ?? 0)))
}

function records({ columns, rows }: SqlRows) {
  return rows.map((row) =>
    Object.fromEntries(columns.map(({ name, typeOid }, i) => [name, jsonValue(row[i] ?? null, typeOid)])),
  )
}
