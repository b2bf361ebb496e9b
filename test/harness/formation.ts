import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { Cluster, type ClusterOptions } from './cluster.ts'
import type { Member } from './member.ts'
import { query, type ServerAddress } from './sql.ts'
import { until } from './wait.ts'

/** The database that has the Citus extension. */
export const DATABASE = 'shop'

/** Whether the PostgreSQL of these tests has Citus beside it. */
export function hasCitus(postgresBin = process.env['PGBIN'] ?? '/usr/lib/postgresql/15/bin'): boolean {
  return existsSync(join(postgresBin, '../lib/citus.so'))
}

/** Groups of members that are one Citus formation: group 0 is the coordinator. */
export class Formation {
  readonly cluster: Cluster
  readonly groups: Member[][] = []

  private constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  /** Prepares the members without starting them. @param groups the member names of each group */
  static async create(
    options: Omit<ClusterOptions, 'members'>,
    groups: readonly (readonly string[])[],
  ): Promise<Formation> {
    const parameters = { 'citus.node_conninfo': 'sslmode=prefer', ...options.parameters }
    const formation = new Formation(await Cluster.create({ ...options, parameters, members: [] }))
    for (const [group, names] of groups.entries()) for (const name of names) await formation.add(name, group)
    return formation
  }

  /** Prepares one more member. */
  async add(name: string, group: number): Promise<Member> {
    const member = await this.cluster.addMember(name)
    member.config['citus'] = { group, database: DATABASE }
    this.groups[group] ??= []
    this.groups[group]?.push(member)
    return member
  }

  async bootstrap(limitMs: number): Promise<void> {
    await Promise.all(
      this.groups.map(async ([first, ...others], group) => {
        await first?.start()
        await this.leader(group, limitMs)
        for (const member of others) await member.start()
      }),
    )
    for (const group of this.groups.keys()) await this.healthy(group, limitMs)
  }

  /** The member of a group that can be written to. */
  leader(group: number, limitMs: number, otherThan?: Member): Promise<Member> {
    return until(`a primary of group ${group} can be written to`, limitMs, async () => {
      for (const member of this.groups[group] ?? []) {
        if (member === otherThan || !member.isRunning) continue
        if ((await member.rest('GET', '/primary'))?.status !== 200) continue
        const [row] = await member.sql('SELECT pg_is_in_recovery() AS standby')
        if (row?.['standby'] === false) return member
      }
      return null
    })
  }

  /** Waits until the group has a primary and all its other running members stream from it. */
  async healthy(group: number, limitMs: number): Promise<Member> {
    const replicas = (this.groups[group] ?? []).filter(({ isRunning }) => isRunning).length - 1
    return until(`${replicas} replicas of group ${group} stream`, limitMs, async () => {
      const leader = await this.leader(group, limitMs)
      const [row] = await leader.sql(
        "SELECT count(*)::int AS streaming FROM pg_stat_replication WHERE state = 'streaming'",
      )
      return row?.['streaming'] === replicas && leader
    })
  }

  /** Where clients send their queries now. */
  async coordinator(limitMs: number): Promise<ServerAddress> {
    return { ...(await this.leader(0, limitMs)).server, database: DATABASE }
  }

  /** Waits until `pg_dist_node` on the coordinator lists the current servers and roles of these groups. */
  async knows(groups: readonly number[], limitMs: number): Promise<void> {
    const expected: string[] = []
    for (const group of groups) {
      const leader = await this.healthy(group, limitMs)
      const running = (this.groups[group] ?? []).filter(({ isRunning }) => isRunning)
      const roleOf = (member: Member): string => (member === leader ? 'primary' : 'secondary')
      expected.push(...running.map((member) => `${group} ${member.pgPort} ${roleOf(member)}`))
    }
    await until(`pg_dist_node is ${expected.sort().join(', ')}`, limitMs, async () => {
      const sql = `SELECT concat_ws(' ', groupid, nodeport, noderole) AS line FROM pg_dist_node WHERE groupid = ANY ($1)`
      const rows = await query(await this.coordinator(limitMs), sql, [groups])
      const lines = rows.map(({ line }) => String(line)).sort()
      if (lines.join() !== expected.join()) throw new Error(`it is ${lines.join(', ')}`)
      return true
    })
  }
}
