// Suites that make the packages and try them.
import { existsSync, readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { DEBIAN_ARCHIVE, whyNoHosts } from '../debian.mjs'
import { imageArchive, recipe } from '../image.mjs'
import { runs } from '../provision/command.ts'
import { type Counts, FAILED } from './counts.ts'
import { MINUTE, removeTree, run as runCommand, say, TOO_LONG, temporaryFolder, type Variables } from './processes.ts'
import type { Run } from './run.ts'
import { tests } from './test-files.ts'

/** How packaging/build.mjs ends where the npm registry does not answer. */
const UNREACHABLE = 3
const NO_REGISTRY = 'the npm registry does not give what belongs into a package'

/** One package of each kind that the next suite does not install; the .rpm for the other kind of processors. */
export async function runPackages(run: Run): Promise<Counts> {
  const files = tests('packaging')
  const folder = temporaryFolder()
  try {
    const hasRpm = runs('rpmbuild', '--version')
    if (!hasRpm) say('no .rpm is made: rpmbuild is not installed')
    const other = process.arch === 'x64' ? 'arm64' : 'x64'
    const kinds = { tar: process.arch, small: process.arch, ...(hasRpm ? { rpm: other } : {}) }
    for (const [kind, architecture] of Object.entries(kinds)) {
      const status = await makePackage(folder, ['--only', kind, '--arch', architecture], folder)
      if (status === UNREACHABLE) return run.missing('packages', NO_REGISTRY, files)
      if (status !== 0) return FAILED
    }
    return await run.tests(files, { minutes: 5, atOnce: 1, env: { MATRIARCH_PACKAGES: folder } })
  } finally {
    await removeTree(folder)
  }
}

/** The packages as users get them, on hosts with systemd. */
export async function runInstallation(run: Run): Promise<Counts> {
  const files = run.selected('installation', (file) => !file.includes('/long/'))
  const missing = (reason: string): Counts => run.missing('fresh Debian hosts', reason, files)
  const obstacle = whyNoHosts()
  if (obstacle !== null) return missing(obstacle)
  const folder = temporaryFolder()
  try {
    if (!existsSync(DEBIAN_ARCHIVE)) {
      say(`fetching Debian into ${DEBIAN_ARCHIVE}, once: some minutes`)
      const status = await runScript(6, ['scripts/debian.mjs'])
      if (status !== 0) return missing(status === TOO_LONG ? 'it was not fetched in time' : 'it cannot be fetched')
    }
    const debs: string[] = []
    for (const version of [[], ['--version', '4.99.0']]) {
      const out = join(folder, String(debs.length))
      const status = await makePackage(out, ['--only', 'deb', '--arch', process.arch, ...version], folder)
      if (status === TOO_LONG) return missing('a package was not made in time')
      if (status === UNREACHABLE) return missing(NO_REGISTRY)
      if (status !== 0) return FAILED
      debs.push(join(out, readdirSync(out).find((name) => name.endsWith('.deb')) ?? ''))
    }
    const [deb = '', older] = debs
    const image = await imageVariables(dirname(deb))
    const env = { MATRIARCH_DEBIAN: DEBIAN_ARCHIVE, MATRIARCH_DEB: deb, MATRIARCH_OLDER_DEB: older, ...image }
    return await run.tests(files, { minutes: 25, atOnce: 1, env })
  } finally {
    await removeTree(folder)
  }
}

/** For the test of the container image. @param packages the folder with the package that goes into it */
async function imageVariables(packages: string): Promise<Variables> {
  const archive = imageArchive()
  if (!existsSync(archive)) {
    say(`fetching the programs of the container image into ${archive}, once: some minutes`)
    if ((await runScript(8, ['scripts/image.mjs'])) !== 0) return {}
  }
  const { fromHere, first } = recipe(packages)
  return { MATRIARCH_IMAGE: archive, MATRIARCH_IMAGE_PREPARE: fromHere, MATRIARCH_IMAGE_FIRST: first }
}

/** Hardly compressed. @returns the exit status of packaging/build.mjs */
function makePackage(out: string, args: readonly string[], TMPDIR: string): Promise<number> {
  return runScript(5, ['packaging/build.mjs', '--fast', '--out', out, ...args], { TMPDIR })
}

/** One of our scripts, ended with all that it started when its time is over: the network may hang. */
function runScript(minutes: number, script: readonly string[], env: Variables = {}): Promise<number> {
  return runCommand(process.execPath, script, env, minutes * MINUTE, 'ended')
}
