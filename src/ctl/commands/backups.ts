import { parseWorkProgress, progressText } from '../../cluster/reports/work-progress.ts'
import { isObject, type Json, type JsonObject, sectionOf } from '../../cluster/text/json.ts'
import { inOneLine, textForm } from '../../cluster/text/values.ts'
import { parseWindow, windowLines } from '../../cluster/wal/recovery-window.ts'
import { ago, byteText, shownMoment } from '../../terminal/backup-text.ts'
import { prettyTable, rightAligned } from '../../terminal/pretty.ts'
import { readStorage, STORAGE_OPTIONS } from '../backups/options.ts'
import { setUpBackups } from '../backups/setup.ts'
import { awaitBackup, backupReport, memberFor, objectsIn, requestWork } from '../backups/work.ts'
import { choice, defineCommand, flag, optional, text as textOption, withDefault } from '../cli/command.ts'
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
    setup: textOption(
      '--setup',
      'Configure pgBackRest on all members for a shared directory or s3://BUCKET/PATH, restart them in turn, take a backup and test it. ' +
        'It asks for secrets that are not in AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and PGBACKREST_REPO1_CIPHER_PASS',
      'LOCATION',
    ),
    ...STORAGE_OPTIONS,
    replicasFromBackup: flag('--replicas-from-backup', 'With --setup: make new replicas from the newest backup'),
    configDir: textOption(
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
      format === 'json' ? `${JSON.stringify(report, null, 2)}\n` : reportText(report, session.clock.wallMs(), cluster),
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
export async function readReport(session: Session, group: Group): Promise<JsonObject> {
  let refusal = 'no member can be reached'
  for (const target of leaderFirst(group)) {
    const answer = await backupReport(session, target)
    if (typeof answer !== 'string') return answer
    refusal = `${target.name}: ${answer}`
  }
  throw new CtlError(`No member reports backups (${refusal})`)
}

function reportText(report: JsonObject, nowMs: number, cluster: string): string {
  const backups = objectsIn(report['backups'])
  const columns = ['Backup', 'Type', 'Finished', ...['Database', 'Stored', 'TL'].map(rightAligned), 'Test restore']
  const row = (one: JsonObject): readonly string[] => [
    text(one['label']),
    text(one['type']),
    shownMoment(one['finished_at']),
    byteText(one['size']),
    byteText(one['stored_size']),
    text(one['timeline']),
    testText(one),
  ]
  // Backups from before a major upgrade get a table of their own, because `restore` and `recover` refuse them.
  const earlier = objectsIn(report['earlier_backups']).map((one) => [
    text(sectionOf(one, 'series')['version']),
    ...row(one),
  ])
  const earlierTable = prettyTable(
    [rightAligned('PostgreSQL'), ...columns],
    earlier,
    ' From before a major upgrade or its rollback: only for matriarchctl clone --at ',
  )
  const place = report['tool'] === 'wal-g' ? 'WAL-G' : `stanza ${text(report['stanza'])}`
  const title = ` Backups of ${cluster} (${place}) `
  return (
    (earlier.length > 0 ? earlierTable : '') +
    prettyTable(columns, backups.map(row), title) +
    footer(report, backups, nowMs)
      .map((line) => ` ${line}\n`)
      .join('')
  )
}

/**
 * The cell "Test restore". A test's `problem` is `null` if it has passed. `is_restorable` is false if the backup cannot be restored now, whatever the
 * test found.
 */
function testText(backup: JsonObject): string {
  const { test } = backup
  if (backup['has_errors'] === true) return 'has errors'
  if (!isObject(test)) return backup['is_restorable'] === false ? 'cannot be restored' : ''
  if (test['problem'] === null && backup['is_restorable'] === false) return 'was good; cannot be restored now'
  return test['problem'] === null ? `good, ${shownMoment(test['at'])}` : inOneLine(text(test['problem']), 60)
}

function footer(report: JsonObject, backups: readonly JsonObject[], nowMs: number): readonly string[] {
  const { running, failure, due } = report
  const lines: string[] = []
  const last = backups.at(-1)
  if (report['asked_at'] === null) lines.push('The repository has not been read yet: ask again in a moment')
  else lines.push(last ? `Last backup: ${ago(last['finished_at'], nowMs)}` : 'There is no backup yet')
  if (isObject(running)) lines.push(`Under way: ${text(running['work'])}, begun ${ago(running['since'], nowMs)}`)
  const progress = isObject(running) ? parseWorkProgress(running['progress']) : null
  if (progress) lines.push(`  ${progress.step}: ${progressText(progress)}`)
  if (isObject(due))
    lines.push(
      due['is_due'] === true
        ? `Due since ${shownMoment(due['at'])}: ${text(due['type'])}`
        : `Next: ${text(due['type'])}, ${shownMoment(due['at'])}`,
    )
  if (last) lines.push(...recoveryWindowLines(report))
  if (isObject(failure))
    lines.push(`Failed ${ago(failure['at'], nowMs)}: ${text(failure['work'])}: ${text(failure['reason'])}`)
  return lines
}

function recoveryWindowLines({ recovery_window: document, archiving }: JsonObject): readonly string[] {
  const window = parseWindow(document)
  if (!window) return ['The recovery window is unknown: the leader has not checked the WAL archive yet']
  const isStopped = isObject(archiving) && archiving['state'] !== 'working'
  const since = isObject(archiving) ? archiving['last_archived_at'] : null
  return [...windowLines(window), ...(isStopped ? [`WAL is not archived any more, since ${shownMoment(since)}`] : [])]
}

function text(value: Json | undefined): string {
  return value === null || value === undefined ? '' : inOneLine(textForm(value), 300)
}
