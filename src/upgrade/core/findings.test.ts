import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CountedNames, DatabaseFacts, SlotFacts, SourceFacts, TargetFacts } from './facts.ts'
import { findingsInPlace, findingsOf } from './findings.ts'

const NONE: CountedNames = { count: 0, names: [] }
const some = (...names: readonly string[]): CountedNames => ({ count: names.length, names })

const APP: DatabaseFacts = {
  name: 'app',
  bytes: 5e9,
  tablesWithoutKey: [],
  largeObjects: 0,
  unloggedTables: NONE,
  materializedViews: NONE,
  replicaTriggers: NONE,
  forcedPolicies: NONE,
  pathFunctions: [],
  versionDependent: NONE,
  referredByPartitioned: NONE,
  generatedKeys: NONE,
  generatedInFull: NONE,
  extensions: ['plpgsql'],
  subscriptions: NONE,
  sortedIndexes: 3,
  icuIndexes: NONE,
}
const SOURCE: SourceFacts = {
  version: 150_020,
  walLevel: 'logical',
  maxSlots: 10,
  usedSlots: 2,
  maxSenders: 10,
  usedSenders: 2,
  maxWorkers: 4,
  maxProcesses: 8,
  usedProcesses: 1,
  maxOrigins: null,
  tablespaces: NONE,
  logicalSlots: NONE,
  preparedTransactions: NONE,
  oldestTransactionSeconds: 1,
  superusers: NONE,
  collationVersion: '2.36',
  icuVersion: '153.120',
  databases: [APP],
}
const TARGET = {
  kind: 'installed',
  major: 17,
  release: '17.12',
  extensions: ['plpgsql', 'amcheck'],
  missingLibraries: [],
  collationVersion: '2.36',
  trial: { kind: 'tried', icuVersion: '153.120', errors: [] },
} as const satisfies TargetFacts

test('a cluster in which everything can be replicated has no findings', () => {
  assert.deepEqual(findingsOf(SOURCE, TARGET), [])
})

type Case = readonly [
  title: string,
  expected: { readonly severity: 'error' | 'warning'; readonly text: RegExp; readonly todo?: RegExp },
  source: Partial<SourceFacts>,
  target?: Partial<Extract<TargetFacts, { kind: 'installed' }>>,
]
const within = (changes: Partial<DatabaseFacts>): Partial<SourceFacts> => ({ databases: [{ ...APP, ...changes }] })
const KEYLESS = { name: 'public.log', bytes: 2e9, changes: 5, incomparableColumn: null }

const CASES: readonly Case[] = [
  [
    'another version of ICU',
    { severity: 'warning', text: /ICU 153.14 .* 153.120.*: by_name$/ },
    { ...within({ icuIndexes: some('by_name') }), icuVersion: '153.14' },
  ],
  [
    'tables with forced row-level security',
    { severity: 'error', text: /SECURITY: tenant$/ },
    within({ forcedPolicies: some('tenant') }),
  ],
  [
    'a stored expression that depends on search_path',
    { severity: 'error', text: /search_path/, todo: /FUNCTION f\(\) SET search_path = extensions;/ },
    within({ pathFunctions: [{ name: 'f()', schemas: 'extensions' }] }),
  ],
  [
    'a generated column in a key',
    { severity: 'error', text: /generated column .*: sums$/ },
    within({ generatedKeys: some('sums') }),
  ],
  [
    'stored results of text search',
    { severity: 'warning', text: /other results .*: index words$/ },
    within({ versionDependent: some('index words') }),
  ],
  [
    'a table whose TRUNCATE would stop replication',
    { severity: 'warning', text: /TRUNCATE stops .*: shops$/ },
    within({ referredByPartitioned: some('shops') }),
  ],
  ['too few logical replication workers', { severity: 'error', text: /workers is 0, .* needs 1$/ }, { maxWorkers: 0 }],
  [
    'too few worker processes',
    { severity: 'error', text: /^max_worker_processes is 2, .* needs 3$/, todo: /to 3 / },
    { maxProcesses: 2 },
  ],
  [
    'too few replication origins for a rollback',
    { severity: 'error', text: /replication_origins is 0, .* needs 1$/ },
    { maxOrigins: 0 },
  ],
  [
    'a preloaded library that the new version lacks',
    { severity: 'warning', text: /preloaded libraries: pg_qs$/ },
    {},
    { missingLibraries: ['pg_qs'] },
  ],
  ['tablespaces', { severity: 'error', text: /cannot have tablespaces: fast/ }, { tablespaces: some('fast') }],
  [
    'a cluster that already runs the new version',
    { severity: 'error', text: /has PostgreSQL 17 already/ },
    { version: 170_002 },
  ],
  [
    'a PostgreSQL version without logical replication',
    { severity: 'error', text: /PostgreSQL 9 cannot/ },
    { version: 90_624 },
  ],
  [
    'a wal_level that is too low',
    { severity: 'error', text: /^wal_level is replica/, todo: /edit-config -s/ },
    { walLevel: 'replica' },
  ],
  [
    'too few free slots',
    { severity: 'error', text: /^0 replication slots are free, .* needs 1$/, todo: /to 11 / },
    { usedSlots: 10 },
  ],
  [
    'too few free WAL senders',
    { severity: 'error', text: /^2 wal senders are free, .* needs 3$/, todo: /to 11 / },
    { usedSenders: 8 },
  ],
  [
    'prepared transactions',
    { severity: 'error', text: /wait for their end: tx1/ },
    { preparedTransactions: some('tx1') },
  ],
  [
    'logical slots of other consumers',
    { severity: 'warning', text: /logical slots: debezium/ },
    { logicalSlots: some('debezium') },
  ],
  [
    'clients that are superusers',
    { severity: 'warning', text: /connected as superusers: app/ },
    { superusers: some('app') },
  ],
  ['a long-running transaction', { severity: 'warning', text: /open for 7200 s/ }, { oldestTransactionSeconds: 7200 }],
  [
    'a table without a key',
    { severity: 'error', text: /^1 table has no primary key/, todo: /^ALTER TABLE public.log REPLICA IDENTITY FULL;$/ },
    within({ tablesWithoutKey: [KEYLESS] }),
  ],
  [
    'a table whose rows cannot be compared',
    { severity: 'error', text: /^1 table has no primary key/, todo: /^Give public.log a primary key.* column body$/ },
    within({ tablesWithoutKey: [{ ...KEYLESS, incomparableColumn: 'body' }] }),
  ],
  ['large objects', { severity: 'error', text: /^3 large objects/ }, within({ largeObjects: 3 })],
  [
    'triggers that fire for replicated rows',
    { severity: 'error', text: /second time .*: t on x/ },
    within({ replicaTriggers: some('t on x') }),
  ],
  [
    'a subscription to another database',
    { severity: 'error', text: /follows another database: s/ },
    within({ subscriptions: some('s') }),
  ],
  ['unlogged tables', { severity: 'warning', text: /will be empty: u/ }, within({ unloggedTables: some('u') })],
  [
    'many materialized views, of which it names the first five',
    { severity: 'warning', text: /as old as the copy: a, b, c, d, e and 95 more/ },
    within({ materializedViews: { count: 100, names: ['a', 'b', 'c', 'd', 'e', 'f'] } }),
  ],
  [
    'an extension that the new version lacks',
    { severity: 'error', text: /lacks the extensions postgis/ },
    within({ extensions: ['postgis'] }),
  ],
  [
    'a partition manager',
    { severity: 'warning', text: /^pg_partman makes tables/ },
    within({ extensions: ['pg_partman'] }),
    { extensions: null },
  ],
  [
    'the jobs of pg_cron',
    { severity: 'warning', text: /^pg_cron runs jobs/ },
    within({ extensions: ['pg_cron'] }),
    { extensions: null },
  ],
  [
    'a different collation version on the new host',
    { severity: 'warning', text: /2.36 there, 2.41 here\): 3 indexes/ },
    {},
    { collationVersion: '2.41' },
  ],
  [
    'definitions that the new release refuses to restore',
    { severity: 'error', text: /Schema restore failed on PostgreSQL 17.12: type abstime/ },
    {},
    {
      trial: {
        kind: 'tried',
        icuVersion: '153.120',
        errors: [{ database: 'app', message: 'type abstime does not exist' }],
      },
    },
  ],
  [
    'an initdb that fails',
    { severity: 'error', text: /^initdb of PostgreSQL \d+ fails on this host: no postgres\.bki/, todo: /--bin-dir/ },
    {},
    { trial: { kind: 'impossible', reason: 'no postgres.bki', isInitdbBroken: true } },
  ],
  [
    'a trial restore of the schema that could not be run',
    { severity: 'warning', text: /was not tested: root/ },
    {},
    { trial: { kind: 'impossible', reason: 'root' } },
  ],
]

for (const [title, { severity, text, todo = /./ }, source, target] of CASES)
  test(`upgrade check reports ${title}, and says what to do`, () => {
    const [found, ...more] = findingsOf({ ...SOURCE, ...source }, { ...TARGET, ...target })
    assert.deepEqual(more, [])
    assert.equal(found?.severity, severity)
    assert.match(found?.text ?? '', text)
    if (found?.todo.length) assert.match(found.todo.join('\n'), todo)
  })

test('a large table without a key that is updated often gets a warning in addition to the error about its key', () => {
  const found = findingsOf({ ...SOURCE, ...within({ tablesWithoutKey: [{ ...KEYLESS, changes: 1e6 }] }) }, TARGET)
  assert.deepEqual(
    found.map(({ severity }) => severity),
    ['error', 'warning'],
  )
})

test('errors come before warnings, and a version that is not installed is an error', () => {
  const missing: TargetFacts = { kind: 'missing', major: 17, searched: ['/usr/lib/postgresql/17/bin'] }
  const found = findingsOf({ ...SOURCE, logicalSlots: some('debezium') }, missing)
  assert.match(found[0]?.text ?? '', /not installed on this host: \/usr\/lib\/postgresql\/17\/bin/)
  assert.equal(found[1]?.severity, 'warning')
})

test('an option that the new release does not know is reported once, even if several databases use it', () => {
  const errors = ['a', 'b'].map((database) => ({ database, message: 'unrecognized parameter "later"' }))
  assert.deepEqual(
    findingsOf(SOURCE, { ...TARGET, trial: { ...TARGET.trial, errors } }).map(({ severity, text }) => [severity, text]),
    [['error', 'PostgreSQL 17.12 is too old for the release that the cluster runs: unrecognized parameter "later"']],
  )
})

const NOTHING = { slots: [], parameters: {} }
const NEXT = { ...TARGET, major: 18 }

test('for an upgrade in place from 17 or later, a logical slot is reported as kept unless it is invalid or may have unread changes; from older versions, as lost', () => {
  const source = { ...SOURCE, version: 170_012, logicalSlots: some('cdc') }
  const verdicts: Readonly<Record<SlotFacts['state'], RegExp>> = {
    read: /^warning .* cdc is kept/,
    'caught up': /^warning .* cdc is kept, but .* any commit/,
    unread: /^error .* cdc has unread changes/,
    unknown: /^error .* may have unread changes: why$/,
    invalid: /^error .* cdc is invalid \(why\)/,
  }
  for (const [state, expected] of Object.entries(verdicts)) {
    const slots = [{ name: 'cdc', database: 'app', state: state as SlotFacts['state'], reason: 'why' }]
    const found = findingsInPlace(source, NEXT, { ...NOTHING, slots })
    assert.equal(found.length, 1)
    assert.match(`${found[0]?.severity} ${found[0]?.text}`, expected)
  }
  assert.match(findingsInPlace({ ...source, version: 160_004 }, NEXT, NOTHING)[0]?.todo[0] ?? '', /do not move/)
})

test("an upgrade in place is refused if the new version could not start with the cluster's libraries and subscriptions", () => {
  const blockers = (...facts: Parameters<typeof findingsInPlace>): readonly string[] =>
    findingsInPlace(...facts).flatMap(({ severity, text }) => (severity === 'error' ? [text] : []))
  assert.match(blockers(SOURCE, { ...TARGET, missingLibraries: ['pgaudit'] }, NOTHING).join(), /libraries: pgaudit$/)
  const source = { ...SOURCE, ...within({ subscriptions: { count: 11, names: ['s'] } }) }
  assert.match(blockers(source, NEXT, NOTHING).join(), /origins would be 10 .* has 11 subscriptions$/)
  assert.deepEqual(blockers(source, NEXT, { slots: [], parameters: { max_active_replication_origins: '11' } }), [])
  assert.deepEqual(blockers(source, TARGET, NOTHING), [])
})

test('an upgrade in place to PostgreSQL 19 warns if the user has set max_locks_per_transaction, because that version halves its effect', () => {
  const warnings = (major: number, parameters: Record<string, number>): string =>
    findingsInPlace(SOURCE, { ...TARGET, major }, { slots: [], parameters })
      .map(({ severity, text, todo }) => `${severity} ${text} ${todo.join()}`)
      .join()
  const chosen = { max_locks_per_transaction: 256 }
  assert.match(warnings(19, chosen), /^warning max_locks_per_transaction is 256, .*max_locks_per_transaction=512/)
  assert.deepEqual([warnings(18, chosen), warnings(19, {})], ['', ''])
})
