import { join } from 'node:path'
import type { Backup, Repository } from '../backup/core/repository.ts'
import { backupFor, parseMoment } from '../backup/core/restorable.ts'
import { backupTool } from '../backup/tools/choose.ts'
import { type BackupTool, QUESTION_LIMIT_MS, type RecoveryEnd } from '../backup/tools/port.ts'
import type { BackupToolName } from '../cluster/backup-plan.ts'
import { printUtcSeconds } from '../cluster/timestamp.ts'
import { lockOwner } from '../cluster/view.ts'
import { runTool } from '../pg-tools/tool.ts'
import { callMember, isAnswer } from './calls.ts'
import { CtlError } from './errors.ts'
import { withProgress } from './progress.ts'
import { leaderFirst } from './roles.ts'
import type { Session } from './session.ts'
import type { Group } from './snapshot.ts'

/** What a copy is made of. Nothing has been written when this is known. */
export interface Origin {
  readonly tool: BackupTool
  readonly repository: Repository
  readonly backup: Backup
  readonly until: RecoveryEnd
  readonly binDir: string
}

/** What the command line says; `null`: it says nothing. */
interface Given {
  readonly at: string | null
  readonly tool: BackupToolName | null
  readonly stanza: string | null
  readonly binDir: string | null
}

const ARCHIVE_LIMIT_MS = 70_000
const FOLDERS: readonly ((major: string) => string)[] = [
  (major) => `/usr/lib/postgresql/${major}/bin`,
  (major) => `/usr/pgsql-${major}/bin`,
]

/**
 * Finds the backup for a moment, in the repository as this host sees it.
 * @param group the cluster as the store has it; `null`: the store does not answer, or the cluster is gone
 * @throws {CtlError} that says why nothing can be restored
 */
export async function findOrigin(
  session: Session,
  cluster: string,
  group: Group | null,
  given: Given,
): Promise<Origin> {
  const { clock, signal } = session
  const atMs = given.at === null ? null : parseMoment(given.at, clock.wallMs())
  if (typeof atMs === 'string') throw new CtlError(atMs)
  const plan = group?.settings.backup ?? null
  const name = given.tool ?? (given.stanza === null ? plan?.tool : null) ?? 'pgbackrest'
  const tool = backupTool(
    plan?.tool === name ? plan : { tool: name, command: [name] },
    given.stanza ?? plan?.stanza ?? cluster,
  )
  const read = await withProgress(session, 'Waiting for the repository', QUESTION_LIMIT_MS, () => tool.list(signal))
  if (read.kind === 'unknown') throw new CtlError(`The repository cannot be read from this host: ${read.reason}`)
  const { repository } = read
  const [own, found] = [group?.view.initialize, repository.database?.systemIdentifier]
  const isForeign = Boolean(own && found && own !== found)
  if (isForeign && given.stanza === null && given.tool === null)
    throw new CtlError(
      `The backups are of another database: their system identifier is ${found}, that of ${cluster} is ${own}. For a copy of them all the same: matriarchctl clone --tool ${name}`,
    )
  const backup = backupFor(repository, atMs, tool.stanza, isForeign ? null : (group?.view.history ?? null))
  if (typeof backup === 'string') throw new CtlError(backup)
  const binDir = await programsFor(repository.database?.version ?? '', given.binDir, session)
  if (group) await archiveNow(session, group)
  return { tool, repository, backup, until: atMs === null ? { kind: 'newest' } : { kind: 'moment', atMs }, binDir }
}

/** Another major version cannot start what is restored. */
async function programsFor(major: string, given: string | null, { config, signal }: Session): Promise<string> {
  const own = config.member?.binDir ?? null
  const folders = given === null ? [...(own === null ? [] : [own]), ...FOLDERS.map((folder) => folder(major))] : [given]
  for (const folder of folders) {
    const told = await runTool([join(folder, 'postgres'), '--version'], { limitMs: 10_000, signal })
    const version = told.kind === 'done' ? /\(PostgreSQL\) (\d+(?:\.\d+)?)/.exec(told.output)?.[1] : undefined
    if (version !== undefined && (version === major || version.split('.')[0] === major)) return folder
  }
  throw new CtlError(
    `The backups are of PostgreSQL ${major}, which is not in ${folders.join(', ')}. If it is elsewhere, say so: --bin-dir PATH`,
  )
}

/** What was written last is still in a WAL file that is not full. */
async function archiveNow(session: Session, group: Group): Promise<void> {
  const leader = leaderFirst(group).find(({ name }) => name === lockOwner(group.view))
  if (!leader) return session.log.warning('The cluster has no leader: what was written last may not be in the archive')
  const body = { work: 'archive' }
  const answer = await callMember(session, leader, {
    method: 'POST',
    endpoint: 'backups',
    body,
    limitMs: ARCHIVE_LIMIT_MS,
  })
  if (isAnswer(answer, 200)) return
  const reason = answer.kind === 'answered' ? answer.body.trim() : answer.reason
  session.log.warning(`What was written last may not be in the archive: ${reason}`)
}

export function untilText(until: RecoveryEnd): string {
  return until.kind === 'moment' ? `as it was at ${printUtcSeconds(until.atMs)}` : 'as new as the archive'
}
