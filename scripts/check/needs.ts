// What jobs need from outside of the checkout, and how it is found, installed or downloaded. All of it happens before the first
// test, so a mirror that fails never looks like a test that fails.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { findConsul } from '../consul.mjs'
import { debianArchive, laterDebs, whyNoHosts } from '../debian.mjs'
import { imageArchive } from '../image.mjs'
import { findKubernetes } from '../kubernetes.mjs'
import { findPatroni, OLDER_PATRONIS } from '../patroni.mjs'
import { promtoolFolders } from '../promtool.mjs'
import { applications } from '../provision/applications.ts'
import { ansible, bareDebian, oldestAnsible } from '../provision/bare-hosts.ts'
import { attempt, type Found, output } from '../provision/command.ts'
import { companionsBin } from '../provision/companions.ts'
import { oldestKubernetes, seaweedFs } from '../provision/conda.ts'
import { nssWrapper, pgextwlist, postgresExporter, rclone, tini } from '../provision/containers.ts'
import { bootableDebian } from '../provision/emulated-host.ts'
import { arm64Emulator } from '../provision/emulator.ts'
import { containerRuntime, hasCgroupV1, pauseImage, whyNoNodes } from '../provision/node-runtime.ts'
import { MAJORS, postgresBin } from '../provision/postgres.ts'
import { pythonEnvironment } from '../python.mjs'
import { findZooKeeper } from '../zookeeper.mjs'
import type { Options } from './options.ts'
import { fetchPackageContents } from './packages.ts'
import { type Environment, MINUTE, say, type Variables } from './processes.ts'
import { findStack, versionOf } from './stacks.ts'
import { BUILT } from './test-files.ts'

type Find = (options: Options) => Environment | undefined

/** For each supported major version, a need such as `PostgreSQL 13`, which replaces the machine's PostgreSQL. */
const ONE_MAJOR: Readonly<Record<`PostgreSQL ${number}`, Find>> = Object.fromEntries(
  MAJORS.map((major) => [
    `PostgreSQL ${major}`,
    () => ({ variables: { PGBIN: postgresBin(major), PG_BIN: postgresBin(major) } }),
  ]),
)

/** How to find each need. They are looked for in this order, because later needs use the programs of earlier ones. Each error names the remedy. */
const FINDS = {
  root() {
    if (process.getuid?.() !== 0) throw new Error('these tests mount file systems and make network namespaces')
  },
  ports() {
    const script = `import('./${BUILT}/test/harness/ports.js').then(({ freePorts }) => freePorts(10))
      .catch((error) => { process.stderr.write(error.message); process.exitCode = 1 })`
    const { status, stderr } = spawnSync(process.execPath, ['-e', script], { encoding: 'utf8' })
    if (status !== 0) throw new Error(stderr)
  },
  PostgreSQL(options) {
    const [bin, user] = ownPostgres(options)
    say(`the machine's versions: ${versionOf(join(bin, 'postgres'))}, node ${process.versions.node}`)
    return {
      variables: { PGBIN: bin, PG_BIN: bin, ...(user && { MATRIARCH_SERVER_USER: user }) },
    }
  },
  etcd: (options) => ({ variables: { ETCD: bootstrap('need_servers etcd; echo "$ETCD"', options) } }),
  tools(options) {
    bootstrap('need_test_tools', options)
  },
  'yum tools'(options) {
    bootstrap('command -v dnf && command -v createrepo_c || install_packages dnf createrepo-c', options)
  },
  'server versions': (options) => findStack(options.all ? 'newest' : 'pinned', options),
  'oldest versions': (options) => findStack('oldest', options),
  'newest companions'(options) {
    const { variables, ...programs } = findStack('newest', options)
    return { ...programs, variables: { ETCD: variables['ETCD'] } }
  },
  'newer PostgreSQL'(options) {
    const own = Number(/ (\d+)/.exec(versionOf(join(ownPostgres(options)[0], 'postgres')))?.[1])
    const major = String(Math.max(17, own + 1))
    return { variables: { MATRIARCH_NEWER_PG: postgresBin(major), MATRIARCH_NEWER_MAJOR: major } }
  },
  'the two newest PostgreSQLs'() {
    const majors = MAJORS.slice(-2)
    const [old, next] = majors.map((major) => postgresBin(major))
    return { variables: { PGBIN: old, PG_BIN: old, MATRIARCH_NEWER_PG: next, MATRIARCH_NEWER_MAJOR: majors[1] } }
  },
  'every PostgreSQL': () => ({
    variables: { MATRIARCH_EVERY_PG: MAJORS.map((major) => postgresBin(major)).join(delimiter) },
  }),
  ...ONE_MAJOR,
  'PostgreSQL with extensions'() {
    const [old, next] = ['17', '18'].map((major) => postgresBin(major, ['cron', 'pgaudit']))
    return { variables: { PGBIN: old, PG_BIN: old, MATRIARCH_NEWER_PG: next, MATRIARCH_NEWER_MAJOR: '18' } }
  },
  promtool: () => ({ path: promtoolFolders() }),
  Consul: () => located('CONSUL', findConsul()),
  ZooKeeper: () => located('ZOOKEEPER', findZooKeeper()),
  Kubernetes: () => located('KUBERNETES_BIN', findKubernetes()),
  'oldest Kubernetes': () => ({ variables: { KUBERNETES_BIN: oldestKubernetes() } }),
  SeaweedFS: () => ({ variables: { WEED: process.env['WEED'] ?? seaweedFs() } }),
  Patroni: () => located('PATRONI', findPatroni()),
  'older Patronis'() {
    for (const version of OLDER_PATRONIS) located('PATRONI', findPatroni(version))
  },
  'cfn-lint'() {
    const version = '1.64.0'
    return { variables: { CFN_LINT: pythonEnvironment(`cfn-lint-${version}`, [`cfn-lint==${version}`]) } }
  },
  'site generator'() {
    if (spawnSync(process.execPath, ['../scripts/installed.mjs'], { cwd: 'site' }).status === 0) return
    say('installing the npm packages of site/package-lock.json')
    output('npm', ['ci', '--loglevel=error'], 'site')
  },
  tini() {
    tini()
  },
  iptables(options) {
    bootstrap('command -v iptables || install_packages iptables', options)
  },
  kubelets() {
    // A missing cgroup v1 cannot be installed, so it is no error here, and the tests skip.
    if (!hasCgroupV1()) return
    const obstacle = whyNoNodes()
    if (obstacle !== null) throw new Error(obstacle)
    for (const fetch of [containerRuntime, pauseImage]) fetch()
  },
  sidecars() {
    for (const fetch of [nssWrapper, pgextwlist, rclone, postgresExporter, seaweedFs]) fetch()
    companionsBin('sid')
  },
  'package contents'() {
    fetchPackageContents()
  },
  'Debian hosts': () => debianHosts('bookworm'),
  'Debian 13 hosts': () => debianHosts('trixie'),
  'bare Debian hosts': () => ({ variables: { MATRIARCH_BARE_DEBIAN: bareDebian() } }),
  'bare Debian 13 hosts': () => ({ variables: { MATRIARCH_BARE_DEBIAN_13: bareDebian('trixie') } }),
  'Redmine and Django': () => ({ variables: { MATRIARCH_APPLICATIONS: applications() } }),
  'emulated host'(options) {
    bootstrap(
      'command -v qemu-system-x86_64 && command -v mkfs.ext4 || install_packages qemu-system-x86 e2fsprogs',
      options,
    )
    return { variables: { MATRIARCH_BOOTABLE_DEBIAN: bootableDebian() } }
  },
  'arm64 emulator': () => ({ variables: { MATRIARCH_QEMU_ARM64: arm64Emulator() } }),
  Ansible: () => ({ variables: { MATRIARCH_ANSIBLE: ansible(), MATRIARCH_OLDEST_ANSIBLE: oldestAnsible() } }),
  'Debian updates': () => ({ variables: { MATRIARCH_LATER_DEBS: laterDebs() } }),
} satisfies Record<string, Find | ((options: Options) => void)>

export type Need = keyof typeof FINDS | keyof typeof ONE_MAJOR
export type Provisions = ReadonlyMap<Need, Found<Environment | undefined>>

export const NEED_OF_DCS: Readonly<Record<string, readonly Need[]>> = {
  consul: ['Consul'],
  kubernetes: ['Kubernetes'],
  zookeeper: ['ZooKeeper'],
}

/** If one of these needs is missing, only the cases that use it skip, and the rest of their test files runs. */
export const OPTIONAL: readonly Need[] = ['tools', 'promtool']

/** @param goesOn whether to look for the remaining needs after the given one is missing; without a network each download would fail in turn */
export function provision(needs: ReadonlySet<Need>, options: Options, goesOn: (missing: Need) => boolean): Provisions {
  const provisions = new Map<Need, Found<Environment | undefined>>()
  for (const [need, find] of Object.entries(FINDS) as [Need, Find][]) {
    if (!needs.has(need)) continue
    const result = attempt(() => find(options))
    provisions.set(need, result)
    if ('missing' in result && !goesOn(need)) break
  }
  return provisions
}

/** Merges the environments of a job's needs. Later needs override earlier ones. */
export function environmentOf(needs: readonly Need[], provisions: Provisions): { node: string; variables: Variables } {
  const parts = needs.flatMap((need) => {
    const result = provisions.get(need)
    return result && 'found' in result && result.found ? [result.found] : []
  })
  const PATH = [...parts.toReversed().flatMap(({ path = [] }) => path), process.env['PATH']].join(delimiter)
  return {
    node: parts.findLast(({ node }) => node)?.node ?? process.execPath,
    variables: Object.assign({ PATH }, ...parts.map(({ variables }) => variables)) as Variables,
  }
}

/** Provides the file systems of a host and of the container image. */
function debianHosts(release: string): Environment {
  const obstacle = whyNoHosts()
  if (obstacle !== null) throw new Error(obstacle)
  const [host, image] = [debianArchive(release), imageArchive(release)]
  const archives = { 'scripts/debian.mjs': host, 'scripts/image.mjs': image }
  for (const [script, archive] of Object.entries(archives).filter(([, path]) => !existsSync(path))) {
    say(`fetching ${archive}, once: some minutes`)
    output(process.execPath, [script, release], '.', process.env, 20 * MINUTE)
  }
  return { variables: { MATRIARCH_DEBIAN: host, MATRIARCH_IMAGE: image } }
}

function ownPostgres(options: Options): readonly [bin: string, user: string] {
  const find = options.pg ? '' : 'need_servers;'
  const script = `${find} need_server_user; printf '%s\\n' "$PGBIN" "$MATRIARCH_SERVER_USER"`
  const [bin = '', user = ''] = bootstrap(script, options).split('\n')
  return [options.pg ? postgresBin(options.pg) : bin, user]
}

/** Runs functions of scripts/bootstrap.sh, which may use sudo only with `--provision`. @returns what the functions print */
function bootstrap(script: string, { provision: maySudo }: Options): string {
  const whole = `. scripts/bootstrap.sh; die() { echo "$*"; exit 1; }; may_sudo=${maySudo}; ${script}`
  const { status, stdout } = spawnSync('bash', ['-c', whole], {
    encoding: 'utf8',
    stdio: ['inherit', 'pipe', 'inherit'],
  })
  if (status !== 0)
    throw new Error(stdout.trim().replace(/^missing: /, 'it needs ') || 'the installation was interrupted')
  return stdout.trimEnd()
}

interface Location {
  readonly program?: string | undefined
  readonly folder?: string | undefined
  readonly missing?: string | undefined
}

function located(variable: string, { program, folder, missing }: Location): Environment {
  if (missing !== undefined) throw new Error(missing)
  return { variables: { [variable]: program ?? folder } }
}
