/*
 * `pg_upgrade --link` gives the files of tables and indexes new names, and leaves their content alone. A standby that has replayed exactly the old
 * primary's WAL has these files too, so it needs only the new names and the other files of the new cluster. This file defines the list in which the
 * leader names both, and decides whether a standby may use it.
 *
 * Invariant: the control file is the proof that the files are alike. Their bytes cannot be compared, because hint bits, free space maps and pages
 * that were never used are not in the WAL. The lengths only guard against a standby that has lost files.
 */
import * as v from 'valibot'
import { parseJson } from '../../../cluster/text/json.ts'
import { bytesText } from '../../../cluster/text/quantities.ts'
import { lazy, type Output, object, read } from '../../../cluster/text/schema.ts'
import type { Lsn } from '../../../cluster/wal/lsn.ts'

/** The most files in a list, and the most bytes that the leader packs while its clients wait. */
export const MAX_FILES = 1_000_000
export const MAX_SENT_BYTES = 2 * 2 ** 30
/** So much WAL is always replayed, however small the database. */
const CHEAP_WAL_BYTES = 2 ** 30

/** What makes up a cluster. Configuration, logs and markers are not in it, because each member keeps its own. No part of a path can be `..`. */
const CLUSTER_PATH =
  /^(?:PG_VERSION|(?:base|global|pg_(?:commit_ts|dynshmem|logical|multixact|notify|replslot|serial|snapshots|stat|stat_tmp|subtrans|tblspc|twophase|wal|xact))(?:\/\w[\w.]*)*)$/
/** The content of these folders describes the leader's server, and not the data. That of temporary files may even be a link to another disk. */
const LEADERS_OWN = /^(?:pg_replslot|pg_stat|pg_stat_tmp|pg_wal\/(?:archive_status|summaries))\/|^base\/pgsql_tmp/
/** Captures the relation, the fork and the segment. */
const RELATION_FILE = /^(base\/\d+\/\d+)(_fsm|_vm|_init)?(\.\d+)?$/

const LIST = lazy(() => {
  const bytes = v.pipe(v.number(), v.safeInteger(), v.minValue(0))
  const path = v.pipe(v.string(), v.regex(CLUSTER_PATH))
  const relation = v.pipe(v.string(), v.regex(RELATION_FILE))
  return object({
    format: v.literal(1),
    /** `Data page checksum version` of the leader. */
    checksums: v.string(),
    /** Each folder comes before those in it. */
    folders: v.array(path),
    /** `loggedBytes` is the length without the last pages, if those were never in the WAL. */
    linked: v.array(object({ path: relation, from: relation, bytes, loggedBytes: bytes })),
    /** The pack has the content of these files, in this order and compressed as a whole. */
    sent: v.array(object({ path, bytes })),
    pack: object({ bytes, sha256: v.string() }),
  })
})
export type LinkList = Output<typeof LIST>
export type LinkedFile = LinkList['linked'][number]

/** @returns the list, or why it is refused */
export function parseLinkList(text: string): LinkList | string {
  const list = read(LIST, parseJson(text))
  if (!list) return 'the list of files is damaged, or has a path that belongs to no cluster'
  const { folders, linked, sent } = list
  const paths = [...folders, ...[...linked, ...sent].map(({ path }) => path)]
  if (new Set(paths).size < paths.length || new Set(linked.map(({ from }) => from)).size < linked.length)
    return 'the list of files names a file twice'
  const ending = (path: string): string => path.replace(RELATION_FILE, '$2$3')
  const mixed = linked.find(({ path, from }) => ending(path) !== ending(from))
  if (mixed) return `the list of files takes ${mixed.from} for ${mixed.path}`
  return whyTooLarge(list) ?? list
}

export function whyTooLarge({ linked, sent }: Record<'linked' | 'sent', readonly Sized[]>): string | null {
  if (linked.length + sent.length > MAX_FILES) return `the cluster has more than ${MAX_FILES} files`
  const bytes = totalBytes(sent)
  return bytes > MAX_SENT_BYTES ? `${bytesText(bytes)} of the new cluster are in files that are not linked` : null
}

interface Sized {
  readonly bytes: number
}

function totalBytes(files: readonly Sized[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0)
}

/** A file on the leader. `identity` differs for another inode, and after any write. */
export interface FoundFile extends Sized {
  readonly path: string
  readonly identity: string
}

/** Whether a standby needs this file or folder of the new cluster. */
export function isPartOfCluster(path: string): boolean {
  return CLUSTER_PATH.test(path) && !LEADERS_OWN.test(path)
}

/**
 * Divides the files of the new cluster. One is linked only if it is a file of the old cluster that nothing has written to since the primary's
 * stop: the servers of pg_upgrade can change pages, and no standby gets their WAL. Of an unlogged relation, a standby has only the init fork.
 */
export function divideFiles(
  old: readonly FoundFile[],
  next: readonly FoundFile[],
): { readonly linked: readonly Omit<LinkedFile, 'loggedBytes'>[]; readonly sent: LinkList['sent'] } {
  const oldPaths = new Map(old.map(({ identity, path }) => [identity, path]))
  const paths = new Set(next.map(({ path }) => path))
  const linked = []
  const sent = []
  for (const { path, bytes, identity } of next) {
    const [, relation, fork] = RELATION_FILE.exec(path) ?? []
    if (relation && fork !== '_init' && paths.has(`${relation}_init`)) continue
    const from = oldPaths.get(identity)
    if (relation && fork !== '_init' && from && RELATION_FILE.test(from)) linked.push({ path, from, bytes })
    else sent.push({ path, bytes })
  }
  return { linked, sent }
}

/** A free space map or a visibility map. A standby's own fit its own pages at any length, and it works without them. */
export function isMap(path: string): boolean {
  return /_(?:fsm|vm)/.test(path)
}

/** What the control file of the stopped standby says. */
export interface StoppedStandby {
  readonly clusterState: string
  /** Its last restartpoint, as `checkpointMark` prints it. */
  readonly checkpoint: string | null
  /** No page has a change from after that checkpoint record. */
  readonly endsAtCheckpoint: boolean
}

/** @param lastCheckpoint the shutdown checkpoint of the old primary */
export function whyNotAtCheckpoint(own: StoppedStandby, lastCheckpoint: string | undefined): string | null {
  // Only a clean stop has flushed all that was replayed.
  if (own.clusterState !== 'shut down in recovery')
    return `it has not stopped cleanly as a standby: its cluster state is "${own.clusterState}"`
  if (lastCheckpoint === undefined || own.checkpoint !== lastCheckpoint)
    return "its replay has not ended at the old primary's shutdown checkpoint"
  return own.endsAtCheckpoint ? null : "it has replayed WAL beyond the old primary's shutdown checkpoint"
}

/** @param own the standby's `Data page checksum version`, the end of its old WAL, and the leader's present position */
export function whyListUnfit(
  list: LinkList,
  { checksums, walEnd, leaderLsn }: { readonly checksums: string; readonly walEnd: Lsn; readonly leaderLsn: Lsn },
): string | null {
  if (checksums !== list.checksums) return "its setting of data checksums differs from the leader's"
  // pg_upgrade lets the new WAL begin just after the old.
  const backlog = leaderLsn - walEnd
  return backlog > Math.max(CHEAP_WAL_BYTES, totalBytes([...list.linked, ...list.sent]))
    ? `the ${bytesText(backlog)} of WAL since the upgrade are more than the database`
    : null
}

/**
 * A primary extends a relation by several pages at once, and logs only those that it uses. So either file may be longer, but only by such pages.
 * @param own the standby's file, or `null` if it has none
 */
export function whyFileUnfit(file: LinkedFile, own: Pick<LinkedFile, 'bytes' | 'loggedBytes'> | null): string | null {
  const { from, bytes, loggedBytes } = file
  if (isMap(from)) return null
  if (!own) return loggedBytes === 0 && from.includes('.') ? null : `it lacks ${from}`
  return own.bytes < loggedBytes || own.loggedBytes > bytes
    ? `its ${from} has ${own.bytes} bytes, and the leader's had ${bytes}`
    : null
}
