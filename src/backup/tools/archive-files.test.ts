import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ArchivedFile } from '../core/wal-archive.ts'
import { parseWalGLine, pgBackRestFiles, repoLsReader, walGFiles } from './archive-files.ts'

const SEGMENT = `000000010000000000000002-${'0a'.repeat(20)}.gz`

test("pgBackRest's listing is parsed correctly wherever its chunks end", () => {
  const text = JSON.stringify({
    '.': { type: 'path' },
    '0000000100000000': { type: 'path' },
    [`0000000100000000/${SEGMENT}`]: { type: 'file', size: 16_500, time: 1_797_545_667 },
    '00000002.history': { type: 'file', size: 41, time: 1_797_545_668 },
  })
  for (let cut = 0; cut <= text.length; cut++) {
    const files: ArchivedFile[] = []
    const read = repoLsReader((file) => files.push(file))
    for (const piece of [text.slice(0, cut), text.slice(cut)]) read(piece)
    assert.deepEqual(files, [
      { name: SEGMENT, bytes: 16_500, archivedMs: 1_797_545_667_000 },
      { name: '00000002.history', bytes: 41, archivedMs: 1_797_545_668_000 },
    ])
  }
})

test("WAL-G's listing is read in any time zone", () => {
  assert.deepEqual(parseWalGLine('obj  65866 2026-12-25 00:26:24.125087749 +0100 CET 000000010000000000000002.lz4  '), {
    name: '000000010000000000000002.lz4',
    bytes: 65_866,
    archivedMs: Date.parse('2026-12-24T23:26:24Z'),
  })
  for (const line of ['type size last modified name', 'dir 0 0001-01-01 00:00:00 +0000 UTC old/', ''])
    assert.equal(parseWalGLine(line), null)
})

test('a listing of an unknown format is no empty archive', async (t) => {
  const kinds = async (output: string): Promise<readonly string[]> => {
    const command = ['sh', '-c', `echo '${output}'`, 'tool']
    const location = { walFolders: [{ repository: 1, id: '15-1' }] }
    const tools = [pgBackRestFiles(command, 'orders'), walGFiles(command)]
    return (await Promise.all(tools.map((tool) => tool.list(location, () => {}, t.signal)))).map(({ kind }) => kind)
  }
  assert.deepEqual(await kinds(`[{"name":"${SEGMENT}","size":16500}]`), ['failed', 'failed'])
  assert.deepEqual(await kinds('{".":{"type":"path"}}'), ['done', 'done'])
})
