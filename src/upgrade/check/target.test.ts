import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { missingPreloadLibraries } from './server-settings.ts'
import { findInstallation } from './target.ts'

const { signal } = new AbortController()
const root = mkdtempSync(join(tmpdir(), 'upgrade-target-'))
const binDir = join(root, 'bin')
for (const name of ['bin', 'lib']) mkdirSync(join(root, name))
after(() => rmSync(root, { recursive: true }))

test('an installation is recognised by its major version even if it is a beta, a release candidate or a development build', async () => {
  for (const release of ['19.1', '19rc1', '19beta3', '19devel']) {
    const script = `#!/bin/sh\necho 'postgres (PostgreSQL) ${release} (Debian 19~rc1-1)'\n`
    writeFileSync(join(binDir, 'postgres'), script, { mode: 0o755 })
    assert.deepEqual(await findInstallation(19, binDir, signal), { binDir, major: 19, release })
    assert.deepEqual(await findInstallation(18, binDir, signal), [binDir])
  }
})

test("a preloaded library is reported as missing only if the new version's library folder is known and no other folder is searched", async () => {
  const lacked = (path: string): Promise<readonly string[]> => {
    const settings = {
      shared_preload_libraries: 'here, "$libdir/quoted",gone, /opt/own.so',
      session_preload_libraries: 'gone,later',
      dynamic_library_path: path,
    }
    return missingPreloadLibraries(
      { rows: async () => [[JSON.stringify(settings)]] },
      { binDir, major: 19, release: '19.1' },
    )
  }
  assert.deepEqual(await lacked('$libdir'), [], 'the folder of the libraries is not known')
  for (const name of ['plpgsql', 'here']) writeFileSync(join(root, 'lib', `${name}.so`), '')
  assert.deepEqual(await lacked('$libdir'), ['quoted', 'gone', 'later'])
  assert.deepEqual(await lacked('/opt:$libdir'), [])
})
