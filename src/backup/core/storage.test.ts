import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configText, readConfigText, type Storage } from './storage.ts'

const HOST = { stanza: 's', dataDir: '/data', caFile: '/ca.crt', lockDir: null, retention: null, restoreProcesses: 4 }

function withBundle(text: string): Storage {
  const authorities = `-----BEGIN CERTIFICATE-----\n${text}`
  const s3 = { bucket: 'backups', region: 'r', endpoint: null, authorities, key: 'k', secret: 'x' }
  return { path: '/p', s3, passphrase: null, salt: 'salt' }
}

test('a large CA bundle is kept whole, in lines that pgBackRest can read', () => {
  for (const text of ['A'.repeat(66_000), '# Főtanúsítvány 🔑\u2028 \n#+ '.repeat(20_000), '🔑'.repeat(40_000)]) {
    const storage = withBundle(text)
    const file = Buffer.from(configText(storage, HOST)).toString()
    const longest = Math.max(...file.split('\n').map((line) => Buffer.byteLength(line)))
    assert.ok(longest < 65_536, `a line has ${longest} bytes`)
    assert.deepEqual(readConfigText(file), { storage, dataDir: '/data' })
  }
})

test("the comment that holds the storage settings in pgBackRest's file is not split if it fits on one line, because Matriarch 5.1 reads only one line", () => {
  const storage = withBundle('A'.repeat(65_000))
  assert.equal(configText(storage, HOST).split('\n')[1], `# ${JSON.stringify(storage)}`)
})
