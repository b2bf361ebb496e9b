import { progressText } from '../../cluster/reports/work-progress.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { windowLines } from '../../cluster/wal/recovery-window.ts'
import { ago, shownMoment, sizeCell } from '../../terminal/backup-text.ts'
import { prettyTable, rightAligned } from '../../terminal/pretty.ts'
import { readStorage, STORAGE_OPTIONS } from '../backups/options.ts'
import { BackupReport, type ListedBackup } from '../backups/report.ts'
import { setUpBackups } from '../backups/setup.ts'
import { awaitBackup, backupDocument, memberFor, requestWork } from '../backups/work.ts'
import { choice, defineCommand, flag, optional, text, withDefault } from '../cli/command.ts'
import { clusterName, readOwnGroup } from '../dcs/reading.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError, UsageError } from '../errors.ts'
import { hasStatus, reportFailure } from '../members/calls.ts'
import { leaderFirst } from '../members/roles.ts'
import type { Session } from '../session.ts'

export default defineCommand({
  description:
    'Shows the backups that the repository has, what is due and what can be restored. The leader makes those that are due, by the ' +
    'section backup of the dynamic configuration.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    make: choice('--make', ['full', 'incremental'], 'Make a backup now'),
    test: flag('--test', 'Restore the newest backup beside the data of a replica, read it and throw it away'),
    wait: flag('--wait', 'With --make or --test: show the progress, and wait for the result'),
    setup: text(
      '--setup',
      'Configure pgBackRest on all members for a shared directory or s3://BUCKET/PATH, restart them in turn, take a backup and test it. ' +
        'It asks for secrets that are not in AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and PGBACKREST_REPO1_CIPHER_PASS',
      'LOCATION',
    ),
    ...STORAGE_OPTIONS,
    replicasFromBackup: flag('--replicas-from-backup', 'With --setup: make new replicas from the newest backup'),
    configDir: text(
      '--config-dir',
      "With --setup: where each member keeps pgBackRest's file (default /var/lib/matriarch)",
      'DIRECTORY',
    ),
    force: flag('--force', 'With --setup: do not ask for confirmation'),
    format: withDefault(choice('-f, --format', ['pretty', 'json'], 'Output format'), 'pretty'),
  },
  async run(session, args, { make, test, wait, format, setup, replicasFromBackup, configDir, force, ...choices }) {
    if (wait && make === null && !test) throw new UsageError('--wait needs --make or --test.')
    if (setup === null ? replicasFromBackup || configDir !== null : make !== null || test)
      throw new UsageError('--replicas-from-backup and --config-dir need --setup, which excludes --make and --test.')
    const cluster = clusterName(session, args.cluster)
    const storage = await readStorage(session, '--setup', setup, choices)
    if (storage) return setUpBackups(session, { cluster, storage, configDir, replicasFromBackup, force })
    const group = await readOwnGroup(session, cluster)
    if (group.settings.standbyCluster)
      throw new CtlError(
        `${cluster} is a standby cluster, whose agents neither take nor list backups. Run this command in the primary cluster`,
      )
    if (make !== null || test) return makeOrTest(session, group, make ?? 'test', wait)
    const report = await readReport(session, group)
    session.terminal.write(
      format === 'json'
        ? `${JSON.stringify(report, null, 2)}\n`
        : reportText(s.readFields(BackupReport, report), session.clock.wallMs(), cluster),
    )
  },
})

async function makeOrTest(session: Session, group: Group, work: string, wait: boolean): Promise<void> {
  const target = memberFor(group, work)
  if (!target) throw new CtlError('The cluster has no leader: see matriarchctl list')
  const answer = await requestWork(session, target, work)
  if (wait && hasStatus(answer, 202)) {
    await awaitBackup(session, target)
    session.terminal.write(
      `Success: the ${work === 'test' ? 'test restore' : `${work} backup`} on ${target.name} is complete\n`,
    )
  } else if (answer.kind === 'answered' && answer.status === 202)
    session.terminal.write(
      `Success: ${answer.body.trim()} on ${target.name}. matriarchctl backups shows what comes of it\n`,
    )
  else reportFailure(session, `backup on ${target.name}`, answer)
}

/** Returns the leader's backup report or, if the leader gives none, the report of the first other member that does. */
async function readReport(session: Session, group: Group): Promise<JsonObject> {
  let refusal = 'no member can be reached'
  for (const target of leaderFirst(group)) {
    const answer = await backupDocument(session, target)
    if (typeof answer !== 'string') return answer
    refusal = `${target.name}: ${answer}`
  }
  throw new CtlError(`No member reports backups (${refusal})`)
}

function reportText(report: BackupReport, nowMs: number, cluster: string): string {
  const columns = ['Backup', 'Type', 'Finished', ...['Database', 'Stored', 'TL'].map(rightAligned), 'Test restore']
  // Backups from before a major upgrade get a table of their own, because `restore` and `recover` refuse them.
  const earlier = report.earlierBackups.map((one) => [one.series?.version ?? '', ...backupRow(one)])
  const earlierTable = prettyTable(
    [rightAligned('PostgreSQL'), ...columns],
    earlier,
    ' From before a major upgrade or its rollback: only for matriarchctl clone --at ',
  )
  const place = report.tool === 'wal-g' ? 'WAL-G' : `stanza ${report.stanza}`
  return (
    (earlier.length > 0 ? earlierTable : '') +
    prettyTable(columns, report.backups.map(backupRow), ` Backups of ${cluster} (${place}) `) +
    footer(report, nowMs)
      .map((line) => ` ${line}\n`)
      .join('')
  )
}

function backupRow(backup: ListedBackup): readonly string[] {
  const { label, type, finishedAt, size, storedSize, timeline } = backup
  return [label, type, shownMoment(finishedAt), sizeCell(size), sizeCell(storedSize), timeline, testText(backup)]
}

function testText({ hasErrors, isRestorable, test }: ListedBackup): string {
  if (hasErrors) return 'has errors'
  if (!test) return isRestorable ? '' : 'cannot be restored'
  if (test.problem !== null) return inOneLine(test.problem, 60)
  return isRestorable ? `good, ${shownMoment(test.at)}` : 'was good; cannot be restored now'
}

function footer(report: BackupReport, nowMs: number): readonly string[] {
  const { askedAt, running, failure, due } = report
  const lines: string[] = []
  const last = report.backups.at(-1)
  if (askedAt === null) lines.push('The repository has not been read yet: ask again in a moment')
  else lines.push(last ? `Last backup: ${ago(last.finishedAt, nowMs)}` : 'There is no backup yet')
  if (running) lines.push(`Under way: ${running.work}, begun ${ago(running.since, nowMs)}`)
  if (running?.progress) lines.push(`  ${running.progress.step}: ${progressText(running.progress)}`)
  if (due?.isDue) lines.push(`Due since ${shownMoment(due.at)}: ${due.type}`)
  else if (due) lines.push(`Next: ${due.type}, ${shownMoment(due.at)}`)
  if (last) lines.push(...recoveryWindowLines(report))
  if (failure) lines.push(`Failed ${ago(failure.at, nowMs)}: ${failure.work}: ${failure.reason}`)
  return lines
}

function recoveryWindowLines({ recoveryWindow, archiving }: BackupReport): readonly string[] {
  if (!recoveryWindow) return ['The recovery window is unknown: the leader has not checked the WAL archive yet']
  const lines = windowLines(recoveryWindow)
  if (!archiving || archiving.state === 'working') return lines
  return [...lines, `WAL is not archived any more, since ${shownMoment(archiving.lastArchivedAt)}`]
}
