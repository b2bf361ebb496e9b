import { spawnSync } from 'node:child_process'
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Cluster } from '../harness/cluster.ts'
import type { ConfigDocument } from '../harness/member.ts'
import { giveTo, serverUser } from '../harness/server-user.ts'

/** From which pgBackRest on a major version of PostgreSQL is known to it. */
const KNOWS = [
  [19, 2.59],
  [18, 2.56],
  [17, 2.54],
  [16, 2.48],
] as const
/** Results of test restores are kept in annotations. */
const ANNOTATES = 2.41

/** 0: it is not installed. */
export function pgBackRestVersion(): number {
  const told = spawnSync('pgbackrest', ['version'], { encoding: 'utf8' }).stdout ?? ''
  return Number(/(\d+\.\d+)/.exec(told)?.[1] ?? 0)
}

/** @returns why nothing can be tested with it; `false`: it can */
export function withoutPgBackRest(postgresBin: string | undefined): string | false {
  const version = pgBackRestVersion()
  if (version === 0) return 'pgBackRest is not installed'
  const server = spawnSync(join(postgresBin ?? '', 'postgres'), ['--version'], { encoding: 'utf8' }).stdout ?? ''
  const major = Number(/\) (\d+)/.exec(server)?.[1] ?? 0)
  const needed = KNOWS.find(([known]) => major >= known)?.[1] ?? ANNOTATES
  return version < needed && `pgBackRest ${version} is too old for PostgreSQL ${major}: ${needed} is needed`
}

/** Where the file of a member lies that on a host of its own would be /etc/pgbackrest.conf. */
export function backupFile(folder: string): string {
  return `${folder}.pgbackrest.conf`
}

/** One repository for all members, which archive into it. To be called before they start. */
export function shareRepository(cluster: Cluster): void {
  const repository = join(cluster.folder, 'repository')
  mkdirSync(repository)
  giveTo(serverUser(), repository)
  for (const member of cluster.members) {
    const file = backupFile(member.folder)
    const lines = [
      '[global]',
      `repo1-path=${repository}`,
      `lock-path=${join(repository, 'lock', member.name)}`,
      'log-level-file=off',
      `[${cluster.scope}]`,
      `pg1-path=${member.dataDir}`,
    ]
    writeFileSync(file, `${lines.join('\n')}\n`)
    chmodSync(file, 0o644)
    const postgresql = member.config['postgresql'] as { parameters: ConfigDocument }
    const push = `pgbackrest --config=${file} --stanza=${cluster.scope} archive-push %p`
    Object.assign(postgresql.parameters, { archive_mode: 'on', archive_command: push })
    member.writeConfig()
  }
}
