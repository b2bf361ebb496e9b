import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { appendFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { signedAptRepository, throwawayKey } from '../../test/installation/signed-repository.ts'

const top = mkdtempSync(join(tmpdir(), 'matriarch-apt-'))
after(() => rmSync(top, { recursive: true, force: true }))
const scratch = (): string => mkdtempSync(join(top, 'x'))

const PASSPHRASE = 'correct horse $battery'
const key = throwawayKey(scratch(), { algorithm: 'ed25519', passphrase: PASSPHRASE })
const otherKey = throwawayKey(scratch(), { algorithm: 'ed25519' })

interface Outcome {
  readonly status: number | null
  readonly output: string
}

function run(command: string, args: readonly string[], variables: NodeJS.ProcessEnv = {}): Outcome {
  const env = { ...process.env, LC_ALL: 'C', ...variables }
  const { status, stdout, stderr } = spawnSync(command, args, { env, encoding: 'utf8', timeout: 120_000 })
  return { status, output: stdout + stderr }
}

/** @returns a directory with a package whose only file, `/contents`, holds this text */
function packageOf(version: string, contents = version): string {
  const [tree, packages] = [scratch(), scratch()]
  mkdirSync(join(tree, 'DEBIAN'), { mode: 0o755 })
  const control = `Package: matriarch\nVersion: ${version}\nArchitecture: all\nMaintainer: test\nDescription: test\n`
  writeFileSync(join(tree, 'DEBIAN/control'), control)
  writeFileSync(join(tree, 'contents'), contents)
  execFileSync('dpkg-deb', ['--root-owner-group', '-Zgzip', '--build', tree, packages], { stdio: 'pipe' })
  return packages
}

function publish(out: string, packages: string, more = key.options, variables: NodeJS.ProcessEnv = {}): Outcome {
  const args = ['--only', 'apt', '--packages', packages, '--out', out, '--url', `file://${out}/`, ...more]
  return run(process.execPath, ['packaging/repositories/main.mjs', ...args], variables)
}

function repositoryWith(...versions: readonly string[]): string {
  const out = scratch()
  for (const version of versions) {
    const { status, output } = publish(out, packageOf(version))
    assert.equal(status, 0, output)
  }
  return out
}

/**
 * Runs apt and dpkg on an empty root, with the repository's own sources file.
 * @returns the text of the installed file `/contents`, or the error
 */
function install(out: string, what = 'matriarch', trusted = join(out, 'matriarch.asc')): string {
  const root = scratch()
  const folders = [
    'etc/apt/sources.list.d',
    'etc/apt/preferences.d',
    'etc/apt/apt.conf.d',
    'var/lib/dpkg',
    'var/log/apt',
  ]
  for (const folder of [...folders, 'var/lib/apt/lists/partial', 'var/cache/apt/archives/partial'])
    mkdirSync(join(root, folder), { recursive: true })
  writeFileSync(join(root, 'var/lib/dpkg/status'), '')
  const sources = readFileSync(join(out, 'apt/matriarch.sources'), 'utf8')
  writeFileSync(
    join(root, 'etc/apt/sources.list.d/matriarch.sources'),
    sources.replace('/usr/share/keyrings/matriarch.asc', trusted),
  )
  writeFileSync(
    join(root, 'apt.conf'),
    `Dir "${root}"; Dir::State::status "${root}/var/lib/dpkg/status"; APT::Sandbox::User "root";
    DPkg::Options { "--root=${root}"; "--log=${root}/dpkg.log"; "--force-not-root"; };\n`,
  )
  const script = 'apt-get update && apt-get install --yes "$0"'
  const { status, output } = run('sh', ['-c', script, what], { APT_CONFIG: join(root, 'apt.conf') })
  return status === 0 ? readFileSync(join(root, 'contents'), 'utf8') : output
}

const snapshot = (out: string): string => run('sh', ['-c', 'find "$0" -type f -exec sha256sum {} + | sort', out]).output

test('apt installs the newest version, and earlier versions stay in the repository until publishing with --keep removes them', () => {
  const out = repositoryWith('5.9.0', '5.10.0')
  assert.equal(install(out), '5.10.0')
  assert.equal(install(out, 'matriarch=5.9.0'), '5.9.0')
  assert.match(publish(out, packageOf('5.11.0'), [...key.options, '--keep', '2']).output, /apt: 5\.11\.0, 5\.10\.0\n/)
  assert.deepEqual(readdirSync(join(out, 'apt/pool')), ['matriarch_5.10.0_all.deb', 'matriarch_5.11.0_all.deb'])
})

test('apt refuses another signing key, a changed package and a changed index', () => {
  const deb = join(packageOf('5.2.0'), 'matriarch_5.2.0_all.deb')
  const folder = scratch()
  const out = signedAptRepository(folder, [deb], `file://${folder}/repositories`)
  assert.equal(install(out), '5.2.0')
  assert.match(install(out, 'matriarch', otherKey.publicFile), /is not signed/)
  appendFileSync(join(out, 'apt/pool/matriarch_5.2.0_all.deb'), 'x')
  assert.match(install(out), /Hash Sum mismatch|unexpected size/)
  const signed = join(out, 'apt/dists/stable/InRelease')
  writeFileSync(signed, readFileSync(signed, 'utf8').replace('Label: Matriarch', 'Label: Other'))
  assert.match(install(out), /is not signed/)
})

test('publishing refuses bad input with the reason and without changing the repository, and a valid package can be published twice', () => {
  const [out, next] = [repositoryWith('5.2.0'), packageOf('5.3.0')]
  const before = snapshot(out)
  const refusals: readonly (readonly [string, readonly string[], RegExp])[] = [
    [next, ['--key', key.secretFile], /cannot sign.*--passphrase-file/],
    [next, ['--key', key.publicFile], /holds 0 secret keys/],
    [next, otherKey.options, /is signed with the key \w{40}, so its hosts would refuse/],
    [next, [...key.options, '--only', 'yum'], /needs an RSA key/],
    [next, [...key.options, '--url', 'example.com'], /--url: expected/],
    [packageOf('5.2.0', 'rebuilt'), key.options, /5\.2\.0_all\.deb is already published with other contents/],
    [scratch(), key.options, /has no \.deb file/],
  ]
  for (const [packages, options, reason] of refusals) {
    const { status, output } = publish(out, packages, options)
    assert.match(output, reason)
    assert.notEqual(status, 0)
    assert.equal(snapshot(out), before)
  }
  for (const time of ['first', 'second']) assert.equal(publish(out, next).status, 0, time)
  assert.equal(install(out), '5.3.0')
})

test('publishing leaves alone an existing apt repository of another origin', () => {
  const out = scratch()
  mkdirSync(join(out, 'apt'))
  assert.match(publish(out, packageOf('5.2.0')).output, /did not make the repositories in it/)
  assert.deepEqual(readdirSync(out, { recursive: true }), ['apt'])
})

test("the passphrase is in none of gpg's arguments or variables, and no copy of the key remains", () => {
  const [bin, temporary] = [scratch(), scratch()]
  const recorder = `#!/bin/sh\n{ echo "$@"; env; } >> ${bin}/calls\nPATH=\${PATH#*:} exec gpg "$@"\n`
  writeFileSync(join(bin, 'gpg'), recorder, { mode: 0o755 })
  const variables = { PATH: `${bin}:${process.env['PATH']}`, TMPDIR: temporary }
  assert.equal(publish(scratch(), packageOf('5.2.0'), key.options, variables).status, 0)
  const calls = readFileSync(join(bin, 'calls'), 'utf8')
  assert.match(calls, /--clearsign/)
  assert.ok(!calls.includes(PASSPHRASE))
  assert.deepEqual(readdirSync(temporary), [])
})
