import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Cluster } from '../harness/cluster.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { giveTo, serverUser } from '../harness/server-user.ts'
import { until } from '../harness/wait.ts'
import { testStore } from './store.ts'
import { withLogs } from './story.ts'

export const LIMIT_MS = 90_000
/** A secret in `restore_command`. */
export const SECRET = 'bucket-password'

/** Three members in strict quorum mode with fast failover, and a directory as their archive. */
export class ArchiveCluster {
  readonly cluster: Cluster
  readonly archive: string

  private constructor(cluster: Cluster) {
    this.cluster = cluster
    this.archive = join(cluster.folder, 'archive')
  }

  static async start(): Promise<ArchiveCluster> {
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      store: testStore(),
      witnesses: 2,
      scope: 'archive',
      members: ['n1', 'n2', 'n3'],
      timing: { ttl: 20, loopWait: 1, retryTimeout: 5 },
      purpose: 'archive',
      dcs: { synchronous_mode: 'quorum', synchronous_mode_strict: true, fast_failover: true },
    })
    const made = new ArchiveCluster(cluster)
    const { archive } = made
    mkdirSync(archive)
    giveTo(serverUser(), archive)
    made.before('restore', ':')
    made.before('archive', ':')
    for (const { config } of cluster.members) {
      const section = config['postgresql'] as { parameters: ConfigDocument; recovery_conf: ConfigDocument }
      section.recovery_conf = { restore_command: `KEY='${SECRET}' sh ${archive}/restore.sh && cp ${archive}/%f "%p"` }
      // The command overwrites nothing, as PostgreSQL's manual demands.
      const copy = `test ! -e ${archive}/%f && cp %p ${archive}/%f.$$ && mv ${archive}/%f.$$ ${archive}/%f`
      Object.assign(section.parameters, { archive_mode: 'on', archive_command: `sh ${archive}/archive.sh && ${copy}` })
    }
    await cluster.bootstrap(LIMIT_MS).catch(async (error: unknown) => {
      const told = withLogs(error, cluster)
      await cluster.destroy()
      throw told
    })
    return made
  }

  /** From now on each call of that command first runs this shell line, and fails if the line fails. */
  before(command: 'restore' | 'archive', line: string): void {
    writeFileSync(join(this.archive, `${command}.sh`), line)
  }

  /** Waits until both standbys are in the quorum. @returns the primary, then its standbys */
  async whole(): Promise<readonly [Member, Member, Member]> {
    const { cluster } = this
    await cluster.revive()
    const primary = await cluster.healthy(LIMIT_MS)
    await until('both standbys vote', LIMIT_MS, async () =>
      (await cluster.rows()).every(({ role }) => role === 'leader' || role === 'quorum_standby'),
    )
    return [primary, ...cluster.members.filter((one) => one !== primary)] as [Member, Member, Member]
  }
}

/** What the member reports under this problem code. */
export async function problemOf(member: Member, code: string): Promise<string | null> {
  const answer = await member.rest('GET', '/patroni')
  const { problems = [] } = JSON.parse(answer?.text ?? '{}') as { problems?: { code: string; text: string }[] }
  return problems.find((one) => one.code === code)?.text ?? null
}
