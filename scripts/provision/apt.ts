// Packages of any release of Debian or Ubuntu. Nothing is installed and root is not needed: an apt with a state of its own
// fetches them and checks their signatures, and dpkg unpacks them.
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { cached } from './cache.ts'
import { output } from './command.ts'

export interface Release {
  readonly origin: 'Debian' | 'Ubuntu'
  readonly name: string
  /** Further apt suites to use together with this release, such as `jammy-updates`. */
  readonly with?: readonly string[]
}

export const debian = (name: string, ...others: string[]): Release => ({ origin: 'Debian', name, with: others })
export const ubuntu = (name: string): Release => ({ origin: 'Ubuntu', name, with: [`${name}-updates`] })

/** Unpacks the packages below `root`, and those of their dependencies that match `also`. */
export function unpack(release: Release, packages: readonly string[], root: string, also?: RegExp): void {
  const state = mkdtempSync(join(tmpdir(), 'matriarch-apt-'))
  try {
    const options = updatedApt(state, release)
    const needed = also ? dependencies(options, packages).filter((name) => also.test(name)) : []
    download(options, [...packages, ...needed], root)
  } finally {
    rmSync(state, { recursive: true, force: true })
  }
}

/**
 * Returns the full path of a file of patchelf, debootstrap or Debian's keyring, which are fetched from the machine's own release on first use.
 * debootstrap is needed only because its scripts name the public mirrors of Debian and Ubuntu.
 */
export function tool(path: string): string {
  const packages = ['patchelf', 'debootstrap', 'debian-archive-keyring']
  const root = cached('apt-tools', (making) => download([], packages, making))
  return join(root, path)
}

/** The distribution whose mirror this machine's apt uses. */
export function ownOrigin(): Release['origin'] {
  return ownMirror('Debian') === undefined && ownMirror('Ubuntu') !== undefined ? 'Ubuntu' : 'Debian'
}

function download(options: readonly string[], packages: readonly string[], root: string): void {
  const debs = mkdtempSync(join(tmpdir(), 'matriarch-debs-'))
  try {
    output('apt-get', [...options, ...QUIET, 'download', ...new Set(packages)], debs)
    mkdirSync(root, { recursive: true })
    for (const file of readdirSync(debs)) output('dpkg', ['-x', join(debs, file), root])
  } finally {
    rmSync(debs, { recursive: true, force: true })
  }
}

const QUIET = ['-qq', '-o', 'APT::Sandbox::User=root', '-o', 'Acquire::Retries=3', '-o', 'Acquire::Languages=none']

/** @returns the options of an apt that knows the packages of this release, and no others */
function updatedApt(state: string, release: Release): string[] {
  for (const part of ['lists/partial', 'cache/archives/partial', 'parts']) {
    mkdirSync(join(state, part), { recursive: true })
  }
  const source = `deb [signed-by=${keysOf(release)}] ${mirrorOf(release)}`
  const components = release.origin === 'Ubuntu' ? 'main universe' : 'main'
  const suites = [release.name, ...(release.with ?? [])]
  writeFileSync(join(state, 'sources.list'), suites.map((suite) => `${source} ${suite} ${components}\n`).join(''))
  writeFileSync(join(state, 'status'), '')
  const options = Object.entries({
    'Dir::State::lists': 'lists',
    'Dir::State::status': 'status',
    'Dir::Cache': 'cache',
    'Dir::Etc::SourceList': 'sources.list',
    'Dir::Etc::SourceParts': 'parts',
  }).flatMap(([key, path]) => ['-o', `${key}=${join(state, path)}`])
  output('apt-get', [...options, ...QUIET, '-o', 'APT::Update::Error-Mode=any', 'update'])
  return options
}

function dependencies(options: readonly string[], packages: readonly string[]): string[] {
  const kinds = ['recommends', 'suggests', 'conflicts', 'breaks', 'replaces', 'enhances'].map((kind) => `--no-${kind}`)
  const text = output('apt-cache', [...options, 'depends', '--recurse', ...kinds, ...packages])
  return text.split('\n').filter((line) => /^[a-z]/.test(line))
}

function keysOf({ origin }: Release): string {
  const file = `usr/share/keyrings/${origin.toLowerCase()}-archive-keyring.gpg`
  if (origin === 'Debian') return tool(file)
  if (ownOrigin() === 'Ubuntu') return `/${file}`
  // trixie is the first Debian release that has Ubuntu's keys as a package.
  const root = cached('ubuntu-keys', (making) => unpack(debian('trixie'), ['ubuntu-keyring'], making))
  return join(root, file)
}

function ownMirror(origin: Release['origin']): string | undefined {
  const targets = output('apt-get', ['indextargets', '--format', '$(ORIGIN) $(REPO_URI)', 'Created-By: Packages'])
  const own = targets.split('\n').find((line) => line.startsWith(`${origin} `) && !line.includes('security'))
  return own?.slice(origin.length + 1)
}

/** The script of debootstrap that serves all releases of a distribution. */
const FAMILY = { Debian: 'sid', Ubuntu: 'gutsy' }

/**
 * Returns the mirror of Debian or Ubuntu. For the machine's own distribution it is the mirror that apt uses, which may be a company's. For the other
 * distribution it is `MATRIARCH_MIRROR`, or else the public mirror that debootstrap would use.
 */
function mirrorOf({ origin }: Release): string {
  const known = ownMirror(origin) ?? process.env['MATRIARCH_MIRROR']
  if (known) return known
  const script = readFileSync(tool(`usr/share/debootstrap/scripts/${FAMILY[origin]}`), 'utf8')
  const [, url] = /^\s*default_mirror (?!\S*old-releases)(\S+)/m.exec(script) ?? []
  if (!url) throw new Error(`no mirror of ${origin} is known: set MATRIARCH_MIRROR to its address`)
  return url
}
