import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hasTablespaces, oldestToKeep, parseWalGRepository } from './wal-g-repository.ts'

/** This output was recorded from WAL-G 3.0.7. */
const LIST = `[{"backup_name":"base_000000010000000000000002","time":"2026-12-24T23:26:24.125087749Z","wal_file_name":"000000010000000000000002","storage_name":"default","start_time":"2026-12-24T23:26:23.327293Z","finish_time":"2026-12-24T23:26:24.116104Z","date_fmt":"%Y-%m-%dT%H:%M:%S.%fZ","hostname":"db1","data_dir":"/data","pg_version":150018,"start_lsn":33554472,"finish_lsn":33554688,"is_permanent":false,"system_identifier":7723015976832724163,"uncompressed_size":23182511,"compressed_size":4332547},
{"backup_name":"base_000000010000000000000004_D_000000010000000000000002","time":"2026-12-24T23:26:24.829087756Z","wal_file_name":"000000010000000000000004","storage_name":"default","start_time":"2026-12-24T23:26:24.56904Z","finish_time":"2026-12-24T23:26:24.82936Z","date_fmt":"%Y-%m-%dT%H:%M:%S.%fZ","hostname":"db1","data_dir":"/data","pg_version":150018,"start_lsn":67108904,"finish_lsn":67109120,"is_permanent":false,"system_identifier":7723015976832724163,"uncompressed_size":411863,"compressed_size":78427},
{"backup_name":"base_000000010000000000000006","time":"2026-12-24T23:26:26.745087777Z","wal_file_name":"000000010000000000000006","storage_name":"default","start_time":"2026-12-24T23:26:25.692257Z","finish_time":"2026-12-24T23:26:26.729917Z","date_fmt":"%Y-%m-%dT%H:%M:%S.%fZ","hostname":"db1","data_dir":"/data","pg_version":150018,"start_lsn":100663336,"finish_lsn":100663552,"is_permanent":false,"system_identifier":7723015976832724163,"uncompressed_size":23353386,"compressed_size":4361044}]`
const DAY_MS = 86_400_000

test("WAL-G's system identifier keeps all its digits, and the size of a delta backup includes its bases", () => {
  const read = parseWalGRepository(LIST, { base_000000010000000000000006: '1797545667 ok' })
  assert.deepEqual(read?.database, { systemIdentifier: '7723015976832724163', version: '15' })
  assert.deepEqual(
    read.backups.map(({ type, timeline, stopLsn, bytes, test }) => [type, timeline, stopLsn, bytes, test]),
    [
      ['full', 1, 33554688, 23182511, null],
      ['incremental', 1, 67109120, 23594374, null],
      ['full', 1, 100663552, 23353386, { atMs: 1797545667000, problem: null }],
    ],
  )
  assert.equal(Math.floor(read.backups[0]?.stopMs ?? 0), Date.parse('2026-12-24T23:26:24.116Z'))
  assert.equal(parseWalGRepository('[]\n', {})?.database, null)
  for (const text of ['{}', '[5]', 'ERROR', LIST.replace('base_', '--confirm'), LIST.replace('116104Z', '116104')])
    assert.equal(parseWalGRepository(text, {}), null, text)
})

test('backups of an earlier database under the same prefix are neither offered for a restore nor deleted', () => {
  const read = parseWalGRepository(LIST.replace('7723015976832724163', '7723015976832724164'), {})
  assert.equal(read?.backups.length, 2)
  assert.equal(oldestToKeep(read, { fullBackups: 1, days: 0 }, Date.parse('2030-01-01')), null)
})

test('retention deletes old backups only if the configured number of good full backups and the configured number of days remain', () => {
  const name = (segment: number): string => `base_00000001${String(segment).padStart(16, '0')}`
  /** The repository has one full backup for each day, and the last one was made just now. */
  const kept = (segments: readonly number[], fullBackups: number, days: number, tests = {}): string | undefined => {
    const entries = segments.map((segment, day) => {
      const at = new Date(day * DAY_MS).toISOString()
      return { backup_name: name(segment), start_time: at, finish_time: at, pg_version: 150018, system_identifier: 7 }
    })
    const read = parseWalGRepository(JSON.stringify(entries.toReversed()), tests)
    assert.ok(read)
    return oldestToKeep(read, { fullBackups, days }, (segments.length - 1) * DAY_MS)?.label
  }
  assert.equal(kept([1, 2, 3, 4], 2, 0), name(3))
  assert.equal(kept([1, 2, 3, 4], 1, 2), name(2))
  assert.equal(kept([1, 2, 3, 4], 4, 0), undefined)
  assert.equal(kept([1, 2, 3, 4], 1, 9), undefined)
  assert.equal(kept([1, 2, 3, 4], 2, 0, { [name(3)]: '5 invalid page' }), name(2))
  assert.equal(kept([1, 2, 9, 4], 2, 0), name(2), 'the cluster was taken back before the last one')
})

test('tablespaces are found in the description of a backup', () => {
  const spec = '{"16387":{"loc":"/ts","link":"pg_tblspc/16387"},"base_prefix":"/data","tablespaces":["16387"]}'
  assert.equal(hasTablespaces(`{"LSN":100663336,"Spec":${spec}}`), true)
  assert.equal(hasTablespaces('{"LSN":33554472,"Spec":null}'), false)
  assert.equal(hasTablespaces(''), null)
})
