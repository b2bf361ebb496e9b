import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { type TestContext, test } from 'node:test'

const SCRIPT = resolve('packaging/image/install-wal-g')
const PROGRAM = '#!/bin/sh\necho wal-g version\n'
const SUM = createHash('sha256').update(PROGRAM).digest('hex')
const skip = spawnSync('dpkg', ['--version']).status !== 0 && 'dpkg is not installed'

interface Release {
  readonly version: string
  /** The name of the release's only file. */
  readonly name: string
  readonly machine?: string
  readonly published?: string
}

/** Runs the script that installs WAL-G, with a fake curl that serves this release from a directory. @returns `true`, or the error */
function install(
  t: TestContext,
  { version, name, machine = 'x86_64', published = SUM }: Release,
  pinned = '',
): true | string {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-wal-g-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const files = {
    curl: `#!/bin/sh\ncp "${folder}/\${4#https://github.com/wal-g/wal-g/releases/download/v${version}/}" "$3"`,
    uname: `#!/bin/sh\necho ${machine}`,
    [name]: PROGRAM,
    [`${name}.sha256`]: `${published}  ${name}\n`,
  }
  for (const [file, text] of Object.entries(files)) writeFileSync(join(folder, file), text, { mode: 0o755 })
  const target = join(folder, 'bin/wal-g')
  const env = { PATH: `${folder}:${process.env['PATH']}` }
  const { status, stderr } = spawnSync(SCRIPT, [version, target, pinned], {
    env,
    encoding: 'utf8',
  })
  assert.equal(existsSync(target), status === 0)
  return status === 0 || stderr
}

test("the install script finds WAL-G's release files under the names used both before and after version 3.0.8", {
  skip,
}, (t) => {
  for (const release of [
    { version: '3.0.7', name: 'wal-g-pg-ubuntu-22.04-amd64' },
    { version: '3.0.7', name: 'wal-g-pg-ubuntu-22.04-aarch64', machine: 'aarch64' },
    { version: '3.0.8', name: 'wal-g-pg-22.04-amd64' },
    { version: '3.0.10', name: 'wal-g-pg-22.04-aarch64', machine: 'aarch64' },
  ])
    assert.equal(install(t, release), true, release.name)
})

test('the install script refuses a WAL-G download whose checksum differs from the pinned or the published one', {
  skip,
}, (t) => {
  const [release, other] = [{ version: '3.0.8', name: 'wal-g-pg-22.04-amd64' }, '0'.repeat(64)]
  assert.equal(install(t, { ...release, published: other }, SUM), true)
  assert.match(String(install(t, release, other)), new RegExp(`has the SHA-256 ${SUM}: expected ${other}`))
  assert.match(String(install(t, { ...release, published: other })), /expected 0+\n/)
})
