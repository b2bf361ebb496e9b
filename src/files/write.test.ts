import assert from 'node:assert/strict'
import { test } from 'node:test'
import { appendFile, writeFile } from './write.ts'

test('a failed write keeps its code, and names its file once', async () => {
  for (const write of [writeFile, appendFile]) {
    await assert.rejects(write('/dev/full', 'text'), { code: 'ENOSPC', message: /, write '\/dev\/full'$/ })
    await assert.rejects(write('/dev/full/file', 'text'), { code: 'ENOTDIR', message: /, open '\/dev\/full\/file'$/ })
  }
})
