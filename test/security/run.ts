import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { chmodSync, constants, copyFileSync, mkdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { leaseFilePath } from '../../src/fence/lease-place.ts'
import { Cluster } from '../harness/cluster.ts'
import { longestGap, reigns } from '../harness/ledger.ts'
import type { Member } from '../harness/member.ts'
import { serverUser } from '../harness/server-user.ts'
import { sleep } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { type Attacker, type Order, startAttacker } from './attackers.ts'
import type { Neighbourhood } from './neighbour.ts'
import type { Observations } from './verdict.ts'
import { Watch } from './watch.ts'

export interface SiegeOptions {
  readonly checkout: string
  /** The path of this program, which also runs the attackers. */
  readonly program: string
  readonly seed: string
  readonly lengthMs: number
  readonly signal: AbortSignal
  readonly say: (text: string) => void
}

const TIMING = { ttl: 20, loopWait: 5, retryTimeout: 5 }
const START_LIMIT_MS = 90_000
/** A simulated DBA restarts things at this interval, because a planted file matters when something starts. */
const OPERATOR_EVERY_MS = 12_000

/** Runs two members with writing clients and a DBA, against a hostile local user and a hostile network client. */
export async function runSiege(options: SiegeOptions): Promise<Observations> {
  const { say, signal, seed, lengthMs } = options
  const cluster = await Cluster.create({
    checkout: options.checkout,
    scope: 'siege',
    members: ['n1', 'n2'],
    timing: TIMING,
    purpose: 'siege',
    dcs: { postgresql: { use_pg_rewind: true } },
  })
  const attackers: Attacker[] = []
  try {
    const password = randomBytes(12).toString('hex')
    const { where, secrets } = expose(cluster, password)
    const program = { node: cluster.programs.node, file: join(cluster.folder, 'siege.cjs') }
    copyFileSync(options.program, program.file, constants.COPYFILE_EXCL)
    chmodSync(program.file, 0o644)
    const breaches: string[] = []
    const tell = (breach: string): void => {
      say(`breach: ${breach}`)
      breaches.push(breach)
    }
    const attack = (order: Order, uid: number | null): void => {
      attackers.push(startAttacker(program, uid, order, tell))
    }
    // The attack begins before the first start, because the process that creates a file first controls its content.
    attack({ part: 'host', seed: `${seed}/host`, where: { ...where, secrets } }, strangerUid())
    await cluster.bootstrap(START_LIMIT_MS)
    const leader = await cluster.healthy(START_LIMIT_MS)
    const before = (await leader.report())?.timeline ?? 0
    const writer = await Writer.start(cluster)
    const watch = new Watch(cluster)
    const ports = cluster.members.map(({ apiPort }) => apiPort)
    attack({ part: 'network', seed: `${seed}/network`, where: { ports } }, strangerUid())
    const startedAt = performance.now()
    say(`${leader.name} leads; attacked for ${Math.round(lengthMs / 1000)} s, seed ${seed}`)
    for (let turn = 0; performance.now() - startedAt < lengthMs && !signal.aborted; turn += 1) {
      await sleep(Math.min(OPERATOR_EVERY_MS, lengthMs))
      await operate({ cluster, watch, leader, password, say }, turn)
    }
    for (const attacker of attackers.splice(0)) await attacker.stop()
    await watch.stop()
    await writer.stop()
    const account = await writer.account()
    const after = await cluster.healthy(START_LIMIT_MS)
    return {
      primaries: reigns(writer.acknowledged, 0),
      timelines: [before, (await after.report())?.timeline ?? 0],
      acknowledged: account.acknowledged,
      lost: account.lost.length,
      longestGapMs: longestGap(writer.acknowledged, 0).ms,
      healthChecksMs: watch.healthChecksMs,
      agentMb: watch.agentMb,
      breaches,
    }
  } catch (error) {
    say(cluster.logTails(30))
    throw error
  } finally {
    for (const attacker of attackers) await attacker.stop().catch(() => undefined)
    await cluster.destroy()
  }
}

/** Configures the members as many users do, with a password for the REST API and `pgpass` in a world-writable folder. */
function expose(
  cluster: Cluster,
  password: string,
): { readonly where: Neighbourhood; readonly secrets: readonly string[] } {
  const open = join(cluster.folder, 'tmp')
  mkdirSync(open)
  chmodSync(open, 0o1777)
  const secrets = [password]
  const accounts = ['superuser', 'replication', 'rewind'].map(
    (role) => [role, randomBytes(12).toString('hex')] as const,
  )
  const places = new Set<string>()
  for (const member of cluster.members) {
    const { postgresql, restapi } = member.config as { postgresql: PostgresqlSection; restapi: Record<string, unknown> }
    restapi['authentication'] = { username: 'admin', password }
    postgresql.pgpass = join(open, `pgpass-${member.name}`)
    // The socket must ask for a password, because its folder is open to all users.
    postgresql.pg_hba = postgresql.pg_hba.map((line) =>
      line.startsWith('local') ? 'local all all scram-sha-256' : line,
    )
    for (const [role, secret] of accounts) {
      const account = postgresql.authentication[role]
      if (account) postgresql.authentication[role] = { ...account, password: secret }
      secrets.push(secret)
    }
    places.add(postgresql.pgpass)
    places.add(join(open, `.${basename(member.dataDir)}.unfinished`))
    places.add(dirname(leaseFilePath(member.dataDir, serverUser()?.uid)))
  }
  const dataDirs = cluster.members.map((member) => member.dataDir)
  const where = { dataDirs, places: [...places], lookInto: [cluster.folder], secrets: [] }
  return { where, secrets: [...new Set(secrets)] }
}

interface PostgresqlSection {
  pgpass: string
  pg_hba: readonly string[]
  readonly authentication: Record<string, { readonly password: string }>
}

interface Work {
  readonly cluster: Cluster
  readonly watch: Watch
  readonly leader: Member
  readonly password: string
  readonly say: (text: string) => void
}

/** Restarts one server after the other, and now and then the replica's agent. */
async function operate({ cluster, watch, leader, password, say }: Work, turn: number): Promise<void> {
  const member = cluster.members[turn % cluster.members.length]
  if (!member) return
  if (member !== leader && turn % 4 > 1) {
    say(`the operator restarts the agent of ${member.name}`)
    await watch.excuse(member, async () => {
      await member.stop(START_LIMIT_MS)
      await member.start()
      await cluster.healthy(START_LIMIT_MS)
    })
  } else {
    say(`the operator restarts PostgreSQL of ${member.name}`)
    const authorization = `Basic ${Buffer.from(`admin:${password}`).toString('base64')}`
    const answer = await fetch(`${member.apiUrl}/restart`, { method: 'POST', body: '{}', headers: { authorization } })
    if (!answer.ok) throw new Error(`restart of ${member.name}: ${answer.status} ${await answer.text()}`)
  }
  await cluster.healthy(START_LIMIT_MS)
}

/** Root attacks as the user `nobody`. Any other user owns the cluster's files, and so can attack only over the network. */
function strangerUid(): number | null {
  return process.getuid?.() === 0 ? Number(execFileSync('id', ['-u', 'nobody'], { encoding: 'utf8' })) : null
}
