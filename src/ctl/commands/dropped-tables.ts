import { ArchiveReader } from '../../backup/archive-reader.ts'
import { switchesOf } from '../../backup/core/timelines.ts'
import { followedTimeline } from '../../backup/make-copy.ts'
import { REPOSITORY_QUERY_LIMIT_MS } from '../../backup/tools/port.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { printUtcSeconds } from '../../cluster/text/timestamp.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { printLsn } from '../../cluster/wal/lsn.ts'
import { planRestore, type RestorePlan } from '../backups/restoring.ts'
import { defineCommand, float, optional, text, withDefault } from '../cli/command.ts'
import { clusterName, readOwnGroup } from '../dcs/reading.ts'
import { CtlError, UsageError } from '../errors.ts'
import type { Session } from '../session.ts'
import { LiveLine, withProgress } from '../term/progress.ts'
import { type ArchivedWal, type Drop, findDrops } from '../undo/find-drops.ts'
import { leaderServer } from '../upgrade/leader-server.ts'

const NO_TARGET = { at: null, lsn: null, restorePoint: null, backup: null, timeline: null, tool: null, stanza: null }

export default defineCommand({
  description:
    'Lists the commits that dropped or truncated tables, newest first, from the archived WAL. Each line has the LSN at which clone stops ' +
    'just before that commit. Run it on a member, as the user of the server.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    hours: withDefault(float('--hours', 'How far back to read (default 24)'), 24),
    binDir: text('--bin-dir', 'Where pg_waldump is', 'PATH'),
  },
  async run(session, args, { hours, binDir }) {
    const { terminal, signal } = session
    if (hours <= 0) throw new UsageError('--hours: expected a number above 0.')
    const cluster = clusterName(session, args.cluster)
    const group = await readOwnGroup(session, cluster)
    const plan = await planRestore(session, cluster, group, { ...NO_TARGET, outsideWindow: true, binDir })
    const wal = await archivedWal(session, plan)
    const production = lockOwner(group.view) === null ? null : leaderServer(session, cluster, group)
    const progress = new LiveLine(terminal)
    const sinceMs = session.clock.wallMs() - hours * 3_600_000
    const drops: Drop[] = []
    let reached = 'the end of the archive'
    const failure = await findDrops({
      wal,
      binDir: plan.binDir,
      sinceMs,
      production,
      signal,
      onDrop(drop) {
        progress.clear()
        terminal.write(dropLine(drop))
        drops.push(drop)
      },
      onProgress(reachedMs) {
        reached = printUtcSeconds(Math.max(reachedMs, sinceMs))
        progress.show(`Reading the archive, back to ${reached} so far`)
      },
    }).finally(() => production?.close())
    progress.clear()
    const selection = plan.tool.name === 'pgbackrest' ? '--database DATABASE ' : ''
    if (drops.length > 0)
      terminal.write(
        `For a copy from just before one of them: matriarchctl clone ${cluster} --timeline ${wal.timeline} --lsn LSN ${selection}--into DIRECTORY\n`,
      )
    if (failure !== null) throw new CtlError(`The list is incomplete before ${reached}: ${failure}`)
    if (plan.shortfall !== null) throw new CtlError(`The list lacks the latest commits: ${plan.shortfall}`)
    terminal.write(
      `${drops.length === 0 ? 'No table was dropped or truncated' : 'The list is complete'} since ${reached}\n`,
    )
  },
})

/** The WAL of the cluster's present history, from the oldest backup on. */
async function archivedWal(session: Session, plan: RestorePlan): Promise<ArchivedWal> {
  const { tool, repository } = plan
  const { signal } = session
  const timeline = followedTimeline(plan)
  const archive = await withProgress(session, 'Listing the WAL archive', 5 * REPOSITORY_QUERY_LIMIT_MS, () =>
    new ArchiveReader().read(tool, repository, timeline, signal),
  )
  if (typeof archive === 'string') throw new CtlError(archive)
  const last = timeline === null ? undefined : archive.runs.get(timeline)?.at(-1)?.last
  if (timeline === null || last === undefined)
    throw new CtlError("The archive has no WAL of the cluster's timeline yet")
  const { segmentBytes } = archive
  const first = Math.floor(Math.min(...repository.backups.flatMap(({ start }) => start?.lsn ?? [])) / segmentBytes)
  const dataDir = session.config.member?.dataDir ?? null
  const fetch: ArchivedWal['fetch'] = (name, folder) =>
    tool.archive.segment(repository, { name, folder, dataDir }, signal)
  return { segmentBytes, timeline, switches: switchesOf(archive, timeline), first, last, fetch }
}

function dropLine({ atMs, database, databaseOid, xid, lsnBefore, effect }: Drop): string {
  const what =
    'tables' in effect
      ? `${effect.kind === 'emptied' ? 'truncated' : 'truncated, rewrote or altered'} ${effect.tables.join(', ')}`
      : effect.kind === 'dropped'
        ? 'dropped a table'
        : 'dropped or replaced an unknown relation'
  const fields = [
    `database ${database ?? `with OID ${databaseOid}`}`,
    `transaction ${xid}`,
    `LSN ${printLsn(lsnBefore)}`,
    what,
  ]
  return `${[printUtcSeconds(atMs), ...fields.map((one) => inOneLine(one, 300))].join('  ')}\n`
}
