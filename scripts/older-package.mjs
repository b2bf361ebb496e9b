// Programs for tests that this release of Debian or Ubuntu no longer has, from an older release of the same distribution. Nothing
// is installed: apt fetches the package from the mirror that this machine uses, checks its signature, and it is unpacked into the cache.
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { cached } from './cache.mjs'

const KEYS = {
  Debian: '/usr/share/keyrings/debian-archive-keyring.gpg',
  Ubuntu: '/usr/share/keyrings/ubuntu-archive-keyring.gpg',
}

/**
 * @param releases the release by distribution, such as `{ Debian: 'bullseye', Ubuntu: 'jammy' }`
 * @param packages all packages to unpack, if the package `name` alone is not enough
 * @returns the folder that holds `usr/`; fetched on first use
 * @throws if a package cannot be fetched, with the reason in one line
 */
export function olderPackage(name, releases, packages = [name]) {
  return cached(name, (making) => {
    const state = mkdtempSync(join(tmpdir(), 'matriarch-apt-'))
    try {
      aptFor(state, name, releases).unpack(packages, making)
    } finally {
      rmSync(state, { recursive: true, force: true })
    }
  })
}

/**
 * @param {string} name
 * @param {string} release of Debian
 * @param {readonly string[]} packages
 * @returns {string} a folder with their .deb files, security updates included; fetched on first use
 */
export function updatedDebs(name, release, packages) {
  return cached(name, (making) => {
    const state = mkdtempSync(join(tmpdir(), 'matriarch-apt-'))
    try {
      aptFor(state, name, { Debian: release }, true).download(packages, making)
    } finally {
      rmSync(state, { recursive: true, force: true })
    }
  })
}

/** Sets up a separate apt in an empty folder, which knows the packages of one release. @param name is used in the error message */
function aptFor(folder, name, releases, withSecurity = false) {
  const { origin, uri } = mirror()
  const release = releases[origin]
  if (!release) throw new Error(`no release of ${origin} is known to have the package ${name}`)
  for (const part of ['lists/partial', 'cache/archives/partial', 'parts', 'debs']) {
    mkdirSync(join(folder, part), { recursive: true })
  }
  const components = origin === 'Ubuntu' ? 'main universe' : 'main'
  const source = `[signed-by=${KEYS[origin]}] ${uri} ${release} ${components}\n`
  const security = `deb [signed-by=${KEYS[origin]}] ${uri.replace(/\/?$/, '-security')} ${release}-security main\n`
  writeFileSync(join(folder, 'sources.list'), `deb ${source}${withSecurity ? security : ''}`)
  writeFileSync(join(folder, 'status'), '')
  const settings = {
    'Dir::State::lists': 'lists',
    'Dir::State::status': 'status',
    'Dir::Cache': 'cache',
    'Dir::Etc::SourceList': 'sources.list',
    'Dir::Etc::SourceParts': 'parts',
  }
  const options = Object.entries(settings).flatMap(([key, path]) => ['-o', `${key}=${join(folder, path)}`])
  const debs = join(folder, 'debs')
  const get = (...args) => run('apt-get', [...options, '-o', 'APT::Sandbox::User=root', '-qq', ...args], debs)
  get('update')
  return {
    download: (names, into) => {
      get('download', ...names)
      cpSync(debs, into, { recursive: true })
    },
    unpack: (names, root) => {
      get('download', ...names)
      for (const name of names) run('sh', ['-c', 'dpkg -x "$1"_*.deb "$2"', 'sh', name, root], debs)
    },
  }
}

/** The mirror from which this machine gets the packages of its own release. */
export function mirror() {
  const text = run('apt-get', ['indextargets', '--format', '$(ORIGIN) $(REPO_URI)', 'Created-By: Packages'], '.')
  const [, origin, uri] = /^(Debian|Ubuntu) (\S+)$/m.exec(text) ?? []
  if (!origin) throw new Error('apt knows no mirror of Debian or Ubuntu')
  return { origin, uri }
}

/** The timeout for each command that downloads or builds something for the tests. */
const LIMIT_MS = 15 * 60_000

export function run(command, args, cwd, env = process.env) {
  const { status, stdout, stderr, error } = spawnSync(command, args, {
    cwd,
    env,
    encoding: 'utf8',
    maxBuffer: 1 << 26,
    timeout: LIMIT_MS,
  })
  if (status === 0) return stdout
  throw new Error(`${command}: ${error?.message ?? stderr.trim().split('\n').at(-1)}`)
}
