/*
 * `matriarch router check` finds what in a PgBouncer's settings and files would hurt its clients when the primary moves.
 */
import { existsSync } from 'node:fs'
import type { Problem } from '../../cluster/reports/problem.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import type { Target } from '../core/route.ts'
import { type ConsoleRow, setting, withConsole } from './console.ts'
import { readIniFiles } from './ini-files.ts'
import { checkLookup } from './lookup.ts'
import { type PoolerConfig, writerAddresses } from './pooler.ts'
import { copyPath, readCopy } from './secrets-copy.ts'

export type CheckFinding = Pick<Problem, 'severity' | 'text'>

interface Rule {
  readonly severity?: CheckFinding['severity']
  readonly key: string
  readonly isBad: (value: string) => boolean
  readonly text: string
}

const seconds = (value: string): number => Number.parseFloat(value)

/** These pooler settings hurt clients when the primary moves. The most harmful come first. */
const RULES: readonly Rule[] = [
  {
    key: 'server_login_retry',
    isBad: (value) => seconds(value) > 0.5,
    severity: 'error',
    text: 'after one failed connection no client is connected for so many seconds, even if the new primary is up: set 0.1',
  },
  {
    key: 'pool_mode',
    isBad: (value) => value === 'session',
    severity: 'error',
    text: 'clients cannot wait while the primary moves, and see an error each: set transaction',
  },
  {
    key: 'query_wait_timeout',
    isBad: (value) => seconds(value) > 0 && seconds(value) < 60,
    text: 'clients that wait are ended after so many seconds: set 120',
  },
  {
    key: 'query_timeout',
    isBad: (value) => seconds(value) > 0,
    text: 'it counts also while clients wait for the new primary: set 0, and statement_timeout in PostgreSQL',
  },
  {
    key: 'server_connect_timeout',
    isBad: (value) => seconds(value) > 3,
    text: 'a primary whose host is gone is noticed so late: set 2',
  },
  {
    key: 'tcp_keepalive',
    isBad: (value) => value !== '1',
    text: 'connections to a lost host stay open for ever: set 1',
  },
  {
    key: 'max_client_conn',
    isBad: (value) => Number(value) <= 100,
    text: 'connections pile up while clients wait, and one more than that is refused: set 1000 or more',
  },
  {
    key: 'pidfile',
    isBad: (value) => value === '',
    text: 'without it nothing resumes clients if the router is killed while they wait',
  },
]

export function checkSettings(rows: readonly ConsoleRow[]): readonly CheckFinding[] {
  return RULES.flatMap(({ key, isBad, severity = 'warning', text }): CheckFinding[] => {
    const value = setting(rows, key) ?? ''
    return isBad(value) ? [{ severity, text: `${key} = ${value === '' ? '(empty)' : value}: ${text}` }] : []
  })
}

/**
 * Finds mistakes that clients would notice only when the primary moves. These are a missing `%include` of the router's file, and old database
 * entries beside it.
 */
export async function checkFiles(
  iniPath: string,
  { include, databases, readers }: Omit<PoolerConfig, 'socket'>,
): Promise<readonly CheckFinding[]> {
  if (!existsSync(include))
    return [
      { severity: 'error', text: `the router has not written ${include}: start it, or see its log for the reason` },
    ]
  const files = await readIniFiles(iniPath, include)
  if (!files) return []
  if (!files.includesRouterFile)
    return [{ severity: 'error', text: `clients will not follow the primary: ${iniPath} lacks "%include ${include}"` }]
  // An entry of the user's for a routed database is an error. If the router only has the wildcard `*` for it, the entry gets a warning.
  const routed = Object.keys({ ...databases, ...readers })
  return files.databases
    .filter(({ name }) => routed.includes(name) || routed.includes('*'))
    .map(({ name, file }) => ({
      severity: routed.includes(name) ? 'error' : 'warning',
      text: `${file} has its own entry for the database ${name}, which does not follow the primary: remove it`,
    }))
}

/**
 * Checks one pooler's configuration through its console.
 * @param primary the primary according to the members, or `null` if there is none
 */
export async function checkPooler(
  pooler: PoolerConfig,
  primary: Pick<Target, 'member' | 'host' | 'port'> | null,
): Promise<readonly CheckFinding[]> {
  try {
    return await withConsole(pooler.socket, async (console): Promise<readonly CheckFinding[]> => {
      const addresses = await writerAddresses(console, pooler)
      const rows = await console.ask('SHOW CONFIG')
      const copy = setting(rows, 'auth_file') === copyPath(pooler.include) ? await readCopy(pooler.include) : null
      const findings = [
        ...(await checkFiles(setting(rows, 'conffile') ?? '', pooler)),
        ...checkSettings(rows),
        ...(pooler.lookup ? await checkLookup(pooler.socket, pooler.lookup, rows, copy?.source ?? null) : []),
      ]
      if (!primary || addresses.length === 0 || addresses.includes(`${primary.host}:${primary.port}`)) return findings
      const text = `clients are led to ${addresses.join(', ')}, but ${primary.member} (${primary.host}:${primary.port}) is the primary: does the router run?`
      return [{ severity: 'error', text }, ...findings]
    })
  } catch (error) {
    const isDead = ['ENOENT', 'ECONNREFUSED'].includes((error as NodeJS.ErrnoException).code ?? '')
    const advice = isDead ? 'PgBouncer does not run: see journalctl -u pgbouncer' : 'run this as the user of the pooler'
    return [{ severity: 'error', text: `its console cannot be reached: ${errorText(error)} (${advice})` }]
  }
}
