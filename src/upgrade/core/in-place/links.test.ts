import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../../cluster/wal/lsn.ts'
import {
  divideFiles,
  isPartOfCluster,
  type LinkList,
  MAX_SENT_BYTES,
  parseLinkList,
  whyFileUnfit,
  whyListUnfit,
  whyNotAtCheckpoint,
} from './links.ts'

const GB = 2 ** 30
const PAGE = 8192
const TABLE = { path: 'base/5/16400', from: 'base/13000/16500', bytes: 10 * PAGE, loggedBytes: 8 * PAGE }
const LIST: LinkList = {
  format: 1,
  checksums: '1',
  folders: ['base', 'base/5', 'global'],
  linked: [TABLE],
  sent: [{ path: 'global/pg_control', bytes: PAGE }],
  pack: { bytes: 100, sha256: 'ab' },
}
const parsed = (changes: object): string => JSON.stringify(parseLinkList(JSON.stringify({ ...LIST, ...changes })))

test('only an unchanged file of the old cluster is linked, and of an unlogged table only the init fork is sent', () => {
  const file = (path: string, identity: string) => ({ path: `base/${path}`, identity, bytes: 1 })
  const old = [file('1/20', 'a'), file('1/20.1', 'b'), file('1/20_vm', 'c'), file('1/21', 'd'), file('1/22', 'e')]
  const { linked, sent } = divideFiles(old, [
    file('5/30', 'a'),
    file('5/30.1', 'b'),
    file('5/30_vm', 'c'),
    file('5/31', 'd, written to'),
    file('5/1259', 'new'),
    file('5/32', 'e'),
    file('5/32_fsm', 'f'),
    file('5/32.1', 'g'),
    file('5/32_init', 'h'),
  ])
  assert.deepEqual(
    linked.map(({ from, path }) => `${from} ${path}`),
    ['base/1/20 base/5/30', 'base/1/20.1 base/5/30.1', 'base/1/20_vm base/5/30_vm'],
  )
  assert.deepEqual(
    sent.map(({ path }) => path),
    ['base/5/31', 'base/5/1259', 'base/5/32_init'],
  )
})

test("a standby gets neither the leader's configuration, nor its slots, statistics and markers", () => {
  const needed = 'PG_VERSION global/pg_filenode.map pg_replslot pg_wal/archive_status pg_logical/replorigin_checkpoint'
  const others = `pg_hba.conf postgresql.auto.conf postmaster.opts matriarch.copy pg_upgrade_output.d pg_replslot/cdc
    base/pgsql_tmp base/pgsql_tmp/pgsql_tmp1.0 pg_stat/pgstat.stat pg_wal/archive_status/000000010000000000000003.ready`
  assert.deepEqual(`${needed} ${others}`.split(/\s+/).filter(isPartOfCluster), needed.split(' '))
})

test('a list is read as it was written, and refused if it is cut short or of another format', () => {
  assert.deepEqual(parseLinkList(JSON.stringify(LIST)), LIST)
  assert.match(JSON.stringify(parseLinkList(JSON.stringify(LIST).slice(0, -1))), /is damaged/)
  assert.match(parsed({ format: 2 }), /is damaged/)
  assert.match(parsed({ sent: [{ path: 'global/1', bytes: -1 }] }), /is damaged/)
})

for (const path of ['../x', '/etc/passwd', 'base/../../x', 'base/..', 'base//x', 'base/5/1\n', 'pg_hba.conf', ''])
  test(`a list with the path ${JSON.stringify(path)} is refused`, () => {
    const places = [
      { folders: [path] },
      { sent: [{ path, bytes: 0 }] },
      { linked: [{ ...TABLE, path }] },
      { linked: [{ ...TABLE, from: path }] },
    ]
    for (const changes of places) assert.match(parsed(changes), /belongs to no cluster/)
  })

test('a list is refused if it would write through a link, share a file, mix up segments or fill the disk', () => {
  assert.match(parsed({ sent: [{ path: TABLE.path, bytes: 1 }] }), /twice/)
  assert.match(parsed({ linked: [TABLE, { ...TABLE, path: 'base/5/16401' }] }), /twice/)
  for (const ending of ['.1', '_vm'])
    assert.match(parsed({ linked: [{ ...TABLE, from: TABLE.from + ending }] }), /takes base/)
  assert.match(parsed({ sent: [{ path: 'base/5/1', bytes: MAX_SENT_BYTES + 1 }] }), /not linked/)
})

test("only a standby that has stopped cleanly at the old primary's shutdown checkpoint may link", () => {
  const mark = '2 0/3000028 1800000000'
  const own = { clusterState: 'shut down in recovery', checkpoint: mark, endsAtCheckpoint: true }
  assert.equal(whyNotAtCheckpoint(own, mark), null)
  for (const clusterState of ['in archive recovery', 'shut down', 'in production'])
    assert.match(whyNotAtCheckpoint({ ...own, clusterState }, mark) ?? '', /not stopped cleanly/)
  for (const other of ['3 0/3000028 1800000000', '2 0/3000100 1800000000', '2 0/3000028 1800000001', undefined])
    assert.match(whyNotAtCheckpoint(own, other) ?? '', /has not ended at/)
  assert.match(whyNotAtCheckpoint({ ...own, endsAtCheckpoint: false }, mark) ?? '', /beyond/)
})

test('a standby takes a whole copy if its checksums differ, or if that is less than the WAL to replay', () => {
  const own = { checksums: '1', walEnd: lsn(GB), leaderLsn: lsn(2 * GB) }
  assert.equal(whyListUnfit(LIST, own), null)
  assert.match(whyListUnfit(LIST, { ...own, checksums: '0' }) ?? '', /checksums/)
  const later = { ...own, leaderLsn: lsn(4 * GB) }
  assert.match(whyListUnfit(LIST, later) ?? '', /more than the database/)
  assert.equal(whyListUnfit({ ...LIST, linked: [{ ...TABLE, bytes: 5 * GB }] }, later), null)
})

test('two files may differ in length only by pages that were never in the WAL, and maps by any', () => {
  const own = (pages: number, logged: number) => ({ bytes: pages * PAGE, loggedBytes: logged * PAGE })
  for (const fit of [own(8, 8), own(10, 8), own(20, 8)]) assert.equal(whyFileUnfit(TABLE, fit), null)
  for (const unfit of [own(7, 7), own(0, 0), own(11, 11), null]) assert.notEqual(whyFileUnfit(TABLE, unfit), null)
  for (const fork of ['_fsm', '_vm'])
    for (const map of [own(1, 1), null]) assert.equal(whyFileUnfit({ ...TABLE, from: TABLE.from + fork }, map), null)
  const segment = { ...TABLE, from: `${TABLE.from}.1` }
  assert.match(whyFileUnfit(segment, null) ?? '', /lacks/)
  assert.equal(whyFileUnfit({ ...segment, loggedBytes: 0 }, null), null)
  assert.match(whyFileUnfit({ ...TABLE, bytes: 0, loggedBytes: 0 }, null) ?? '', /lacks/)
})
