// The yum and Helm repositories, with real dnf and helm.
import assert from 'node:assert/strict'
import { execFile, execFileSync, spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { promisify } from 'node:util'
import { throwawayKey } from '../../test/installation/signed-repository.ts'

const top = mkdtempSync(join(tmpdir(), 'matriarch-yum-'))
after(() => rmSync(top, { recursive: true, force: true }))
const scratch = (): string => mkdtempSync(join(top, 'x'))

const key = throwawayKey(scratch(), { passphrase: 'correct horse' })
const otherKey = throwawayKey(scratch())
const env = { ...process.env, LC_ALL: 'C', HOME: top, PATH: `${process.env['KUBERNETES_BIN']}:${process.env['PATH']}` }

/** @returns what the command printed, with the prefix `failed:` if it failed */
function run(command: string, ...args: readonly string[]): string {
  const { status, stdout, stderr } = spawnSync(command, args, { env, encoding: 'utf8', timeout: 180_000 })
  return `${status === 0 ? '' : 'failed: '}${stdout}${stderr}`
}

const publish = (out: string, ...more: readonly string[]): string =>
  run(
    process.execPath,
    'packaging/repositories/main.mjs',
    ...key.options,
    '--out',
    out,
    '--url',
    `file://${out}`,
    ...more,
  )

/** @returns a directory with a package whose only file, `/contents`, holds this text */
function packageOf(version: string, contents = version): string {
  const folder = scratch()
  const head = `Name: matriarch\nVersion: ${version}\nRelease: 1\nSummary: test\nLicense: MIT\nBuildArch: noarch`
  const body = `%description\n%install\nprintf ${contents} > %{buildroot}/contents\n%files\n/contents\n`
  writeFileSync(join(folder, 'spec'), `${head}\n${body}`)
  execFileSync('rpmbuild', ['-bb', '--define', `_topdir ${folder}`, join(folder, 'spec')], { env, stdio: 'pipe' })
  return join(folder, 'RPMS/noarch')
}

/**
 * Runs dnf on an empty root, with the repository's own .repo file.
 * @returns the text of the installed file `/contents`, or the error
 */
function install(out: string, what = 'matriarch'): string {
  const root = scratch()
  writeFileSync(join(root, 'dnf.conf'), '[main]\nskip_if_unavailable=0\n')
  const settings = [
    `--installroot=${root}`,
    '--releasever=9',
    `--setopt=reposdir=${out}/yum`,
    `--config=${root}/dnf.conf`,
  ]
  const said = run('dnf', ...settings, '--assumeyes', 'install', what)
  return existsSync(join(root, 'contents')) ? readFileSync(join(root, 'contents'), 'utf8') : said
}

test('dnf installs the newest version or a requested earlier one, and publishing a version again with other contents is refused', () => {
  const [out, first] = [scratch(), packageOf('5.9.0')]
  const published = (): Buffer => readFileSync(join(out, 'yum/packages/matriarch-5.9.0-1.noarch.rpm'))
  const add = (packages: string): string => publish(out, '--only', 'yum', '--packages', packages)
  assert.match(add(first), /yum: 5\.9\.0\n/)
  const before = published()
  assert.match(add(packageOf('5.10.0')), /yum: 5\.10\.0, 5\.9\.0\n/)
  assert.match(add(first), /yum: 5\.10\.0, 5\.9\.0\n/)
  assert.match(add(packageOf('5.9.0', 'rebuilt')), /^failed: .*already published with other contents/)
  assert.ok(published().equals(before))
  assert.equal(install(out), '5.10.0')
  assert.equal(install(out, 'matriarch-5.9.0'), '5.9.0')
})

test('dnf refuses metadata that is signed with another key, and an unsigned package', () => {
  const [out, packages] = [scratch(), packageOf('5.2.0')]
  assert.match(publish(out, '--only', 'yum', '--packages', packages), /yum: 5\.2\.0\n/)
  cpSync(otherKey.publicFile, join(out, 'matriarch.asc'))
  assert.match(install(out), /^failed: [^]*repomd\.xml GPG signature verification error/)
  // The unsigned package is copied into the repository first. Publishing leaves a package that is already there alone, and signs only the metadata.
  cpSync(key.publicFile, join(out, 'matriarch.asc'))
  cpSync(packages, join(out, 'yum/packages'), { recursive: true })
  assert.match(publish(out, '--only', 'yum', '--packages', packages), /yum: 5\.2\.0\n/)
  assert.match(install(out), /^failed: [^]*is not signed/)
})

test('helm verifies each version of the chart and refuses another signing key, and each version names its image', async (t) => {
  const [out, chart] = [scratch(), join(scratch(), 'matriarch-operator')]
  const server = createServer(({ url = '' }, response) => {
    if (existsSync(join(out, url))) response.end(readFileSync(join(out, url)))
    else response.writeHead(404).end()
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.after(() => server.close())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  cpSync('charts/matriarch-operator', chart, { recursive: true })
  const add = (version: string, image = `example.com/matriarch:${version}`): string => {
    const file = join(chart, 'Chart.yaml')
    writeFileSync(file, readFileSync(file, 'utf8').replace(/^version: .*/m, `version: ${version}`))
    return publish(out, '--only', 'helm', '--url', url, '--chart', chart, '--image', image)
  }
  assert.match(add('5.9.0'), /helm: 5\.9\.0\n/)
  for (const _ of ['new', 'repeated']) assert.match(add('5.10.0'), /helm: 5\.10\.0, 5\.9\.0\n/)
  assert.match(add('5.10.0', 'example.com/other'), /^failed: .*already published with other contents/)

  const render = async (publicFile: string, ...more: readonly string[]): Promise<string> => {
    const home = scratch()
    mkdirSync(join(home, '.gnupg'), { mode: 0o700 })
    execFileSync('gpg', ['--homedir', join(home, '.gnupg'), '--output', join(home, 'keyring'), '--dearmor', publicFile])
    const args = [
      'template',
      'x',
      'matriarch-operator',
      '--repo',
      `${url}/helm`,
      '--verify',
      '--keyring',
      join(home, 'keyring'),
    ]
    return (await promisify(execFile)('helm', [...args, ...more], { env: { ...env, HOME: home } })).stdout
  }
  assert.match(await render(join(out, 'matriarch.asc')), /image: "?example\.com\/matriarch:5\.10\.0/)
  assert.match(await render(key.publicFile, '--version', '5.9.0'), /image: "?example\.com\/matriarch:5\.9\.0/)
  await assert.rejects(render(otherKey.publicFile), /signature made by unknown entity/)
})
