import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import type { Cluster } from '../harness/cluster.ts'
import { agentCommand, ctl } from '../harness/ctl.ts'
import { ask } from '../harness/http.ts'
import { HttpRelay } from '../harness/http-relay.ts'
import type { Member } from '../harness/member.ts'
import { freePorts } from '../harness/ports.ts'
import { type Program, processTree, signalAll, startProgram } from '../harness/processes.ts'
import { serverUser } from '../harness/server-user.ts'
import { until } from '../harness/wait.ts'
import {
  etcdUsers,
  type ObservedCluster,
  PATIENCE_MS,
  reportAt,
  throughCrash,
  throughLostHost,
  throughPause,
  throughSwitchover,
} from '../support/observed.ts'
import { SideBySide } from '../support/side-by-side.ts'
import { story } from '../support/story.ts'

const PASSWORD = randomBytes(12).toString('hex')
const READ_ONLY = { username: 'observer', password: PASSWORD }

let cluster: Cluster
let relay: HttpRelay
let offset = 0
let token = ''
const observers = new Map<string, Program>()
const etcdRequests = new Set<string>()
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 3 * PATIENCE_MS)

const portOf = (name: string): string => String(cluster.member(name).apiPort + offset)
const urlOf = (name: string): string => `http://127.0.0.1:${portOf(name)}`
const traceOf = ({ folder }: Member): string => join(folder, 'observer.trace')
const signalObserver = (name: string, signal: NodeJS.Signals): void => {
  const pid = observers.get(name)?.pid
  if (pid !== undefined) signalAll(processTree(pid), signal)
}

/** Starts the member's observer, and traces each of its system calls that names a file or sends a signal. */
async function startObserver(member: Member): Promise<void> {
  const { node, agent } = cluster.programs
  const trace = [
    'strace',
    '-Aqqf',
    '--seccomp-bpf',
    '-e',
    'signal=none',
    '-e',
    'trace=%file,kill,tkill,pidfd_send_signal',
  ]
  const command = [agent, 'observe', '--port', portOf(member.name), member.configFile]
  const env = {
    MATRIARCH_NODE: node,
    PATRONI_ETCD3_PROXY: `http://127.0.0.1:${relay.port}`,
    PATRONI_ETCD3_USERNAME: READ_ONLY.username,
    PATRONI_ETCD3_PASSWORD: PASSWORD,
    PATRONI_SUPERUSER_USERNAME: READ_ONLY.username,
    PATRONI_SUPERUSER_PASSWORD: PASSWORD,
  }
  const options = { logFile: member.logFile, cwd: member.folder, user: serverUser(), env }
  observers.set(member.name, await startProgram([...trace, '-o', traceOf(member), ...command], options))
}

async function etcd(path: string, body: unknown): Promise<Record<string, unknown>> {
  const headers = token ? { authorization: token } : {}
  const answer = await fetch(`${cluster.stores[0]?.url}${path}`, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
  })
  assert.equal(answer.status, 200, path)
  return (await answer.json()) as Record<string, unknown>
}

const observed: ObservedCluster = {
  names: ['n1', 'n2', 'n3'],
  healthy: async () => (await cluster.healthy(PATIENCE_MS)).name,
  async lockOwner() {
    const { kvs } = await etcd('/v3/kv/range', { key: btoa(cluster.key('leader')) })
    return Array.isArray(kvs) ? atob((kvs[0] as { readonly value: string }).value) : null
  },
  patroni: async (name, method, path, body) => (await cluster.member(name).rest(method, path, body, PATIENCE_MS))?.json,
  async report(name, ...options) {
    const words = ['observe', '--report', ...options, '--port', portOf(name), cluster.member(name).configFile]
    const { code, stdout, stderr } = await agentCommand(cluster, words)
    assert.equal(code, 0, stderr)
    return stdout
  },
  signalObserver: async (name, signal) => signalObserver(name, signal),
  killPostmaster: async (name) => cluster.member(name).killPostmaster(),
  async loseHost(name) {
    signalObserver(name, 'SIGSTOP')
    cluster.member(name).freezeHost()
  },
}

before(async () => {
  await SideBySide.start('ppp', {
    store: 'etcd3',
    async begin(made) {
      cluster = made
      for (const [path, body] of etcdUsers(cluster.key(''), PASSWORD)) await etcd(path, body)
      token = String((await etcd('/v3/auth/authenticate', { name: 'root', password: PASSWORD }))['token'])
      for (const { config } of cluster.members) {
        Object.assign(config['etcd3'] as object, { username: 'patroni', password: PASSWORD })
      }
      await cluster.bootstrap(PATIENCE_MS)
    },
  })
  const leader = await cluster.healthy(PATIENCE_MS)
  await leader.sql(`CREATE ROLE observer LOGIN PASSWORD '${PASSWORD}' IN ROLE pg_monitor`)
  await leader.sql('CREATE EXTENSION pgcrypto')
  await leader.sql('CREATE UNLOGGED TABLE scratch (id int)')
  relay = await HttpRelay.start({ port: cluster.stores[0]?.port ?? 0 })
  relay.overhear = (url, body) => {
    for (const word of [url, ...(body.match(/request_\w+/g) ?? [])]) etcdRequests.add(word)
  }
  const free = await freePorts(30)
  const offsets = free.map((port) => port - leader.apiPort)
  offset = offsets.find((one) => cluster.members.every(({ apiPort }) => free.includes(apiPort + one))) ?? 0
})

after(async () => {
  for (const name of observers.keys()) signalObserver(name, 'SIGKILL')
  relay?.close()
  await cluster?.destroy()
})

told(
  'a single observer on one replica shows all members in status, and suggests no fast failover timeout because the other members have no observers',
  async () => {
    await startObserver(cluster.member('n2'))
    const report = await until('it has read the DCS', PATIENCE_MS, async () => {
      const found = await reportAt(observed, 'n2')
      return found.missing_observers.length === 2 && found
    })
    assert.equal(report.heartbeat_silences.smallest_safe_timeout, null)
    await until('status', PATIENCE_MS, async () => {
      const { stdout } = await ctl(cluster, ['--observer', urlOf('n2'), 'status'])
      assert.match(stdout, /WRITABLE\. n1 leads[^]*n3 +replica +streaming[^]*Seen by the observer on n2/)
      return true
    })
  },
)

told(
  "after pg_hba.conf and postgresql.conf were edited by hand, the observer's report, doctor and migrate warn that the first start of a Matriarch agent would drop those edits",
  async () => {
    const { dataDir, configFile } = cluster.member('n2')
    const risksAre = (expected: RegExp): Promise<unknown> =>
      until(`the risks are ${expected}`, PATIENCE_MS, async () => {
        const { risks } = (await reportAt(observed, 'n2')).migration
        const own = risks.filter(({ members, code }) => members.includes('n2') && code !== 'rewind_off')
        assert.match(own.map(({ text }) => text).join('\n'), expected)
        return true
      })
    await risksAre(/^$/)
    const edits = { 'pg_hba.conf': 'host shop web 192.0.2.0/24 md5\n', 'postgresql.conf': 'temp_buffers = 9MB\n' }
    const originals = Object.entries(edits).map(([name, line]) => {
      const [path, text] = [join(dataDir, name), readFileSync(join(dataDir, name), 'utf8')]
      writeFileSync(path, text + line)
      return [path, text] as const
    })
    await risksAre(/^.* would drop line \d+ of .*pg_hba.conf\n.*postgresql.conf, .*: temp_buffers$/)
    assert.doesNotMatch(await observed.report('n2'), /shop web/, 'the report needs no credentials')
    for (const words of [
      ['--observer', urlOf('n2'), 'doctor'],
      ['-c', configFile, 'migrate'],
    ])
      assert.match((await ctl(cluster, words)).stdout.replace(/\s+/g, ' '), /\(- host shop web .*: temp_buffers/)
    for (const [path, text] of originals) writeFileSync(path, text)
    await risksAre(/^$/)
  },
)

told(
  "a freeze of the leader's observer is reported as the longest gap between heartbeats, from which the smallest safe fast_failover_timeout is derived",
  async () => {
    for (const name of ['n1', 'n3']) await startObserver(cluster.member(name))
    await throughPause(observed)
  },
)

told(
  'doctor and the metrics work through an observer whose role has only pg_monitor, and doctor says what that role cannot check',
  async () => {
    const { stdout } = await ctl(cluster, ['--observer', urlOf('n1'), 'doctor', '--json'])
    const { findings } = JSON.parse(stdout) as { findings: readonly { code: string; text: string }[] }
    assert.match(findings.find(({ code }) => code === 'unlogged_tables')?.text ?? stdout, /postgres\.public\.scratch$/)
    assert.deepEqual(
      findings.filter(({ code }) => code === 'not_checked').map(({ text }) => text),
      Array(3).fill('not checked: whether libraries are installed (only a superuser can see that)'),
    )
    assert.match((await ask('GET', `${urlOf('n2')}/activity?member=n1`))?.text ?? '', /"connectionsMax":100/)
    const metrics = (await ask('GET', `${urlOf('n2')}/metrics`))?.text ?? ''
    assert.match(metrics, /^matriarch_fast_failover_smallest_safe_timeout_seconds\{.*name="n2"\} [\d.]+$/m)
    assert.match(metrics, /^matriarch_disk_free_bytes/m)
    assert.doesNotMatch(metrics, /^patroni_/m)
  },
)

told(
  'the observers report a switchover as requested, and not as a fault that fast failover would have detected sooner',
  () => throughSwitchover(observed),
)
told('the observers report a crash of the primary with the time that Patroni took to notice it', async () => {
  process.stdout.write(`${await throughCrash(observed)}\n`)
})
told(
  "the observers report the loss of the primary's host with how much sooner fast failover would have detected it",
  async () => {
    process.stdout.write(`${await throughLostHost(observed)}\n`)
  },
)

told('during all earlier tests the observers sent etcd only reads, wrote no file and sent no signal', async () => {
  const reads = ['/version', '/v3/auth/authenticate', '/v3/kv/txn', 'request_range']
  assert.deepEqual([...etcdRequests].sort(), reads.sort())
  for (const member of cluster.members) {
    assert.doesNotMatch(member.logSince(), /DEBUG/, 'heartbeats would flood the log')
    const calls = readFileSync(traceOf(member), 'utf8').split('\n')
    assert.ok(
      calls.some((call) => call.includes(member.dataDir)),
      'the trace shows the measurements of the disk',
    )
    const isRead =
      /^$|resumed>|^\d+ +(execve|\w*access\w*|\w*stat\w*|readlink\w*|getcwd|open\w*\(.*O_RDONLY(?!.*O_CREAT))/
    // /dev/null is allowed, because the shell script that starts Node.js discards an error message there.
    assert.deepEqual(
      calls.filter((call) => !isRead.test(call) && !call.includes('"/dev/null"')),
      [],
    )
  }
})
