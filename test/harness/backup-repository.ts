import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Cluster } from './cluster.ts'
import type { ConfigDocument } from './member.ts'
import { giveTo, serverUser } from './server-user.ts'

/** The path of a member's pgBackRest configuration. On a host of its own it would be /etc/pgbackrest.conf. */
export function backupFile(folder: string): string {
  return `${folder}.pgbackrest.conf`
}

/** Makes all members archive into one repository. Call this before they start. */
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
