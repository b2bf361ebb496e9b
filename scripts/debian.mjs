// The file system of a fresh Debian host with PostgreSQL and without Node.js, for the test of the installation. Made once from the
// mirror that this machine's apt uses, and kept; from then on the test needs no network.
// `node scripts/debian.mjs [RELEASE]` makes it, or says why it cannot.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { mirror, olderPackage, run, updatedDebs } from './older-package.mjs'

const RELEASE = 'bookworm'
/** The packages of a host that was set up for a database. */
const PACKAGES = ['systemd-sysv', 'dbus', 'iproute2', 'openssl', 'procps', 'sudo', 'postgresql']
/** The test of the AWS template runs on Debian 13. The template's user data (its boot script) installs these packages as well. */
const MORE_PACKAGES = { trixie: ['pgbackrest', 'ca-certificates', 'e2fsprogs'] }
/** The archive lies outside the checkout, because it is the same for all checkouts and takes minutes to make. */
export const debianArchive = (release = RELEASE) => join(homedir(), `.cache/matriarch/debian-${release}.tar`)
/** A temporary folder of this age belongs to an attempt that was killed. No attempt takes this long. */
const STALE_MS = 3_600_000

/** Tries everything that test/installation/hosts.sh needs from the kernel. Nothing of it outlives the command. */
const NEEDS = `set -e
  mount --make-rprivate /
  mount -t tmpfs tmpfs /mnt
  mkdir /mnt/groups /mnt/low /mnt/up /mnt/work /mnt/all
  mount -t cgroup2 cgroup2 /mnt/groups
  test -w /mnt/groups/cgroup.procs
  mount -t overlay -o lowerdir=/mnt/low,upperdir=/mnt/up,workdir=/mnt/work overlay /mnt/all
  ip link add switch type bridge
  ip link add one type veth peer name other`

/** @returns why this machine can start no Debian hosts, in one line; `null`: it can */
export function whyNoHosts() {
  if (process.getuid?.() !== 0) return 'only root can start them'
  try {
    const separate = ['--pid', '--mount', '--net', '--uts', '--ipc', '--cgroup', '--kill-child', '--fork']
    run('unshare', [...separate, 'sh', '-c', NEEDS], '/')
    return null
  } catch (error) {
    return `this machine does not permit it: ${error.message}`
  }
}

const OF_ITS_OWN = ['--pdeathsig', 'KILL', 'unshare', '--mount', '--pid', '--mount-proc', '--kill-child', '--fork']

/**
 * Makes the file system of a Debian host as a tar archive.
 * @param file the path of the archive, which appears only once it is complete
 * @param options options for mmdebstrap, which name the packages and the hooks that change the file system
 * @param release such as `trixie`
 */
export function makeDebian(file, options, release = RELEASE) {
  const { origin, uri } = mirror()
  if (origin !== 'Debian') throw new Error(`this machine has packages of ${origin}, not of Debian`)
  const tools = olderPackage('mmdebstrap', { Debian: RELEASE })
  const cache = dirname(file)
  mkdirSync(cache, { recursive: true })
  for (const name of readdirSync(cache).filter((one) => one.startsWith('.debian-'))) {
    const left = join(cache, name)
    if (Date.now() - statSync(left).mtimeMs > STALE_MS) rmSync(left, { recursive: true, force: true })
  }
  const folder = mkdtempSync(join(cache, '.debian-'))
  try {
    // These settings, such as a proxy or a certificate, are what this machine's apt needs to reach the mirror.
    const settings = run('apt-config', ['dump'], folder)
      .split('\n')
      .filter((line) => /^Acquire::(http|ftp|Check)/i.test(line))
    writeFileSync(join(folder, 'apt.conf'), `${settings.join('\n')}\n`)
    const all = ['--variant=minbase', ...options, `--aptopt=${folder}/apt.conf`]
    const command = [join(tools, 'usr/bin/mmdebstrap'), ...all, release, join(folder, 'new.tar'), uri]
    // The tree is built in memory, because dpkg syncs each of thousands of small files. The build's mounts and processes end with this process.
    const script = 'mount -t tmpfs -o mode=755 tmpfs "$0" && TMPDIR="$0" exec "$@"'
    mkdirSync(join(folder, 'memory'))
    run('setpriv', [...OF_ITS_OWN, 'sh', '-c', script, join(folder, 'memory'), ...command], folder)
    renameSync(join(folder, 'new.tar'), file)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** @returns {string} a folder with what such a host may install later: PgBouncer, pgBackRest, and a minor update of PostgreSQL */
export function laterDebs() {
  const packages = ['pgbouncer', 'libevent-2.1-7', 'libc-ares2', 'postgresql-15', 'postgresql-client-15', 'libpq5']
  return updatedDebs(`later-debs-${RELEASE}`, RELEASE, [...packages, 'pgbackrest'])
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  try {
    const [release = RELEASE] = process.argv.slice(2)
    const [archive, packages] = [debianArchive(release), [...PACKAGES, ...(MORE_PACKAGES[release] ?? [])]]
    if (!existsSync(archive)) makeDebian(archive, [`--include=${packages.join(',')}`], release)
    process.stdout.write(`${archive}\n`)
  } catch (error) {
    process.stderr.write(`no Debian can be had: ${error.message}\n`)
    process.exitCode = 1
  }
}
