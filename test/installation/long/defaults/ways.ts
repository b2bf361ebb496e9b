// The ways to get a cluster. Each sets only what it must, and returns when the cluster has a primary and a replica.
// The playbook and the AWS template are checked by their own tests.
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { parse } from 'yaml'
import { ManagedCluster } from '../../../harness/operator/managed-cluster.ts'
import { kubectl, type OperatorLab, startImageLab, startOperatorLab } from '../../../harness/operator/operator-lab.ts'
import { until } from '../../../harness/wait.ts'
import { execute, first, archive as image, prepare } from '../../containers.ts'
import { stepOf } from '../../documents.ts'
import { type DebianHost, Hosts } from '../../hosts.ts'
import { installPatroni, START_PATRONI, startEtcd } from '../patroni-hosts.ts'
import { HEAL_MS, hostsWithPackage, QUICK_START, start } from '../quick-hosts.ts'
import { ofInit, onHosts, primaryAmong, RAFT, type Running, type Shell, strangerAt } from './running.ts'

const MEMBERS = { db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13' }
const OUTSIDE = '192.0.2.21'
const ADDRESSES = { ...MEMBERS, app1: OUTSIDE }

const withOwnPasswords = (text: string): string => text.replaceAll('change-me-', 'own-password-')

const here = (script: string, command = ['bash', '-c'], env = {}): Promise<string> =>
  new Promise((resolve) => {
    const [program = '', ...words] = command
    const options = { timeout: HEAL_MS, env: { ...process.env, ...env } }
    execFile(program, [...words, script], options, (_, stdout, stderr) => resolve(stdout + stderr))
  })

function closing(t: TestContext, hosts: Hosts | string): Hosts {
  if (typeof hosts === 'string') throw new Error(`no hosts can be started here: ${hosts}`)
  t.after(() => hosts.close())
  return hosts
}

const membersOf = (hosts: Hosts, size = 3): readonly DebianHost[] =>
  Object.keys(MEMBERS)
    .slice(0, size)
    .map((name) => hosts.get(name))

const putFile = (host: DebianHost, text: string, path = '/etc/matriarch/patroni.yml'): Promise<string> =>
  host.do(`cat | install -o postgres -m 600 /dev/stdin ${path}`, text)

/** The least that a file must say. */
const shortestFile = (name: string, address: string): string => `scope: orders
name: ${name}
restapi: {listen: '0.0.0.0:8008', connect_address: '${address}:8008'}
etcd3: {host: '${OUTSIDE}:2379'}
bootstrap:
  dcs: {}
  pg_hba: [host all all samenet scram-sha-256, host replication all samenet scram-sha-256]
postgresql:
  listen: 0.0.0.0:5432
  connect_address: ${address}:5432
  bin_dir: /usr/lib/postgresql/15/bin
  data_dir: /var/lib/postgresql/orders
  authentication: {superuser: {username: postgres, password: one}, replication: {username: replicator, password: two}}
`

async function hostsWithEtcd(t: TestContext): Promise<Hosts> {
  const hosts = closing(t, await hostsWithPackage(ADDRESSES))
  await installPatroni(hosts)
  await hosts.get('app1').do(startEtcd(OUTSIDE))
  for (const [name, address] of Object.entries(MEMBERS)) {
    await putFile(hosts.get(name), shortestFile(name, address), '/etc/patroni.yml')
    await hosts.get(name).do('ln -s /etc/patroni.yml /etc/matriarch/patroni.yml')
  }
  return hosts
}

async function handWritten(t: TestContext, size: number): Promise<Running> {
  const hosts = await hostsWithEtcd(t)
  for (const host of membersOf(hosts, size)) await host.do('systemctl start --no-block matriarch')
  return onHosts(membersOf(hosts, size), hosts.get('app1'), null)
}

async function migrated(t: TestContext, size: number): Promise<Running> {
  const hosts = await hostsWithEtcd(t)
  for (const host of membersOf(hosts, size)) await host.do(START_PATRONI)
  await onHosts(membersOf(hosts, size), hosts.get('app1'), null)
  const patronictl = 'PYTHONPATH=/opt python3 -c "from patroni.ctl import ctl; ctl()" -c /etc/patroni.yml'
  for (const host of membersOf(hosts, size)) {
    // patronictl exits with 0 also after a refusal.
    assert.match(await host.do(`${patronictl} pause --wait`), /Success/)
    await host.do('systemctl stop patroni && systemctl start matriarch')
    await until(`${host.name} is back`, HEAL_MS, async () => (await host.do('matriarchctl list')).includes(host.name))
    await host.do('matriarchctl resume --wait')
  }
  return { ...(await onHosts(membersOf(hosts, size), hosts.get('app1'), null)), isInherited: true }
}

async function exampleFile(t: TestContext): Promise<Running> {
  const hosts = closing(t, await hostsWithPackage(ADDRESSES))
  const example = withOwnPasswords(readFileSync('examples/patroni.yml', 'utf8'))
  for (const [name, address] of Object.entries(MEMBERS)) {
    const own = (line: string): string => line.replace('db1', name).replace(MEMBERS.db1, address)
    await putFile(hosts.get(name), example.replace(/^.* # \(\*\)$/gm, own))
    await hosts.get(name).do('systemctl start --no-block matriarch')
  }
  return onHosts(membersOf(hosts), hosts.get('app1'), RAFT)
}

async function init(t: TestContext): Promise<Running> {
  const hosts = closing(t, await hostsWithPackage(ADDRESSES))
  const db1 = hosts.get('db1')
  const [command = ''] = stepOf(QUICK_START, '3. Write the files')
  await db1.do(command)
  await Promise.all(membersOf(hosts).map((host) => start(db1, host, `orders/${host.name}`)))
  return ofInit(await onHosts(membersOf(hosts), hosts.get('app1'), RAFT))
}

async function adopted(t: TestContext): Promise<Running> {
  const hosts = closing(t, await hostsWithPackage(ADDRESSES))
  const [db1, ...others] = [hosts.get('db1'), hosts.get('db2'), hosts.get('db3')]
  await db1.do(`set -e; systemctl enable postgresql; test -d /etc/postgresql/15/main || pg_createcluster 15 main
    systemctl start postgresql@15-main; matriarch adopt --cluster orders --yes; matriarchctl restart orders --force`)
  for (const host of others) await host.do('pg_dropcluster --stop 15 main')
  for (const host of others)
    await host.do('cat > db1.yml; matriarch adopt --join db1.yml --yes', await db1.do('cat /etc/matriarch/patroni.yml'))
  return { ...(await onHosts(membersOf(hosts), hosts.get('app1'), RAFT)), isInherited: true }
}

async function compose(t: TestContext): Promise<Running> {
  const file = parse(readFileSync('examples/compose.yaml', 'utf8'))
  const variables = Object.entries<string>(file['x-member'].environment).map(([name, value]) => `"${name}=${value}"`)
  const names = Object.entries(MEMBERS).map(([name, address]) => `${address} ${name}`)
  // These containers share no volume, so each gets a copy of what the service `passwords` writes.
  const volume = mkdtempSync(join(tmpdir(), 'matriarch-passwords-'))
  t.after(() => rmSync(volume, { recursive: true }))
  await here(`cd ${volume}; ${file.services.passwords.entrypoint.at(-1).replaceAll('$$', '$')}`)
  const copies = readdirSync(volume).map(
    (name) => `echo '${readFileSync(join(volume, name), 'utf8').trim()}' > ${name}`,
  )
  const command = `[ $(hostname) != app1 ] || exec sleep infinity
    (mkdir /passwords; cd /passwords; ${copies.join('; ')})
    printf '%s\\n' '127.0.0.1 localhost' '${names.join("' '")}' > /etc/hosts; set -- ${variables.join(' ')}\n${first}`
  const hosts = closing(t, await Hosts.boot({ archive: image, prepare, first: command, isUp: null }, ADDRESSES))
  const ownerOf = (container: DebianHost) => (script: string) => execute(container, `{ ${script}\n} 2>&1 || true`)
  const primary = await primaryAmong(membersOf(hosts), ownerOf)
  return {
    size: 3,
    servers: [],
    owner: ownerOf(primary),
    neighbour: null,
    stranger: strangerAt(hosts.get('app1')),
    raft: RAFT,
  }
}

async function inPods({ lab }: OperatorLab, cluster: string): Promise<Running> {
  const ownerOf = (pod: string) => async (script: string) => {
    const command = `export PGHOST=/run/postgresql PGUSER=postgres; { ${script}\n} 2>&1 || true`
    const shell = ['env', '--chdir=/', 'setpriv', '--reuid=101', '--regid=103', '--clear-groups', 'bash', '-c', command]
    return (await lab.container(pod).run(shell, HEAL_MS)) ?? ''
  }
  const pods = [0, 1, 2].map((ordinal) => `${cluster}-${ordinal}`)
  const owner = ownerOf(await primaryAmong(pods, ownerOf))
  return { size: 3, servers: [], isFast: true, owner, neighbour: null, stranger: here, raft: null }
}

async function operator(t: TestContext): Promise<Running> {
  const place = await startOperatorLab()
  t.after(() => place.close())
  const manifest = readFileSync('examples/operator/minimal-cluster.yaml', 'utf8')
  await kubectl(place.lab.api, ['apply', '-f', '-'], manifest.replace("version: '17'", `version: '${place.major}'`))
  await new ManagedCluster(place.lab, 'orders').settled()
  return { ...(await inPods(place, 'orders')), isDeclared: true }
}

async function kubernetesExample(t: TestContext): Promise<Running> {
  const place = await startImageLab()
  t.after(() => place.close())
  const example = readFileSync('examples/kubernetes/cluster.yaml', 'utf8')
  await place.lab.apply(withOwnPasswords(example))
  return inPods(place, 'demo')
}

/** The demo listens only on loopback, so its stranger is another account. */
async function demo(t: TestContext): Promise<Running> {
  const child = spawn(process.execPath, ['.build/tools/demo.cjs'], { stdio: ['ignore', 'pipe', 'inherit'] })
  t.after(() => child.kill('SIGINT') && once(child, 'close'))
  let said = ''
  child.stdout.on('data', (part: Buffer) => (said += part.toString()))
  const path = await until('the demo names its files', HEAL_MS, () => /matriarchctl -c (\S+) list/.exec(said)?.[1])
  const files = ['pg1', 'pg2', 'pg3'].map((name) => path.replace('pg1', name))
  const ownerOf = (file: string): Shell => {
    const { connect_address, authentication } = parse(readFileSync(file, 'utf8')).postgresql
    const [PGHOST, PGPORT] = connect_address.split(':')
    const login = { PGHOST, PGPORT, PGUSER: 'postgres', PGPASSWORD: authentication.superuser.password }
    const env = { ...login, PATRONICTL_CONFIG_FILE: file, PATH: `${process.cwd()}/bin:${process.env['PATH']}` }
    return (script) => here(script, undefined, env)
  }
  const other: Shell = (script) => here(`cd /; ${script}`, ['runuser', '-u', 'nobody', '--', 'bash', '-c'])
  const raft = parse(readFileSync(path, 'utf8')).raft
  const owner = ownerOf(await primaryAmong(files, ownerOf))
  return {
    size: 3,
    servers: [],
    isDeclared: true,
    isFast: true,
    owner,
    neighbour: other,
    stranger: other,
    raft: [raft.self_addr, ...raft.partner_addrs],
  }
}

interface Way {
  readonly make: (t: TestContext) => Promise<Running>
  /** Its primary is also cut off and switched off: once with fast failover in strict mode on Raft, and once with neither on etcd. */
  readonly hasFaults?: true
}

export const WAYS: Readonly<Record<string, Way>> = {
  'a hand-written file': { make: (t) => handWritten(t, 2), hasFaults: true },
  'a migration from Patroni': { make: (t) => migrated(t, 2) },
  'examples/patroni.yml': { make: exampleFile },
  'matriarch init': { make: init, hasFaults: true },
  'matriarch adopt': { make: adopted },
  'the image with examples/compose.yaml': { make: compose },
  'the operator': { make: operator },
  'examples/kubernetes': { make: kubernetesExample },
  'the demo': { make: demo },
}
