/** The steps by which a replica comes to the new version with its own files. upgrade/core/in-place/links.ts explains the method. */
import { leaderMember } from '../../cluster/keys/view.ts'
import type { ReplicaUpgrade } from '../../cluster/reports/replica-upgrade.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { walEnd } from '../../cluster/wal/wal-end.ts'
import type { Config } from '../../config/types.ts'
import { resetForNewData } from '../../ha/data/divergence.ts'
import { chooseUpstream } from '../../ha/upstream.ts'
import { freshCycle } from '../../ha/view-loading.ts'
import { type Cycle, withDcsBudget } from '../../ha/world.ts'
import { budgetOf, pollUntil } from '../../ports/clock.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { rewindUser, upstreamKeywords } from '../../postgres/connection/credentials.ts'
import { failureText, type SqlConnector, textColumn } from '../../postgres/connection/sql.ts'
import { peekSystemIdentifier } from '../../postgres/control-data.ts'
import { errorText } from '../../postgres/files.ts'
import { UpgradeFolder } from '../../postgres/upgrade-folder.ts'
import { type InPlaceRecord, inPlaceRecordOf, withInPlaceRecord } from '../../upgrade/core/in-place/record.ts'
import { offerLinks, surveyOldCluster } from '../../upgrade/in-place/link-offer.ts'
import { buildFromLinks, type ReadAtLeader } from '../../upgrade/in-place/link-standby.ts'

const READ = `SELECT pg_catalog.encode(pg_catalog.pg_read_binary_file($1::text, $2::bigint, $3::bigint, false), 'base64') AS part`
const READ_LIMIT_MS = 30_000
const REPLAY_LIMIT_MS = 15_000
const POLL_MS = 100
const ATTEMPTS = 3
const RETRY_MS = 1000
const REASON_MAX = 300

/**
 * Call this on the leader between its stop and pg_upgrade, and the result after pg_upgrade. A failure costs only the links, and not the upgrade.
 * @returns a function that returns what the upgrade record needs
 */
export async function beginLinkOffer(
  c: Cycle,
  dataDir: string,
): Promise<(signal: AbortSignal) => Promise<Pick<InPlaceRecord, 'links'>>> {
  const giveUp = (error: unknown): null => {
    c.log.warning(`Upgrade in place: the replicas cannot link their files, and take whole copies: ${errorText(error)}`)
    return null
  }
  const control = c.view.members.some(({ name }) => name !== c.name) && (await c.dataDirectory.controlData(c.signal))
  const old = control && (await surveyOldCluster(dataDir, control, c.signal).catch(giveUp))
  return async (signal) => {
    const links = old && (await offerLinks(old, new UpgradeFolder(dataDir).newData, signal).catch(giveUp))
    return links ? { links } : {}
  }
}

/** Gives a standby of the old version a moment to replay the WAL that it has received, without which it cannot link its files. */
export async function awaitReplay(c: Cycle): Promise<void> {
  await pollUntil(c.clock, { everyMs: POLL_MS, limitMs: REPLAY_LIMIT_MS, signal: c.signal }, async () => {
    const outcome = c.postgres.isAlive() ? await c.sql.observeNow(c.signal) : null
    const seen = outcome?.kind === 'observed' ? outcome.observation : null
    return !seen?.inRecovery || seen.replayPaused || seen.replayDelayed === true || seen.replayedLsn >= seen.receivedLsn
  })
}

/**
 * Builds the new cluster in the upgrade's work directory, and moves the old data in there too, as the leader has done with pg_upgrade.
 * `UpgradeFolder.moveDataBack` must follow in any case. It completes the exchange, or removes what a failure has left.
 * @throws {Error} with the reason why this member needs a whole copy. Its data are unchanged then
 */
export async function linkOwnFiles(
  c: Cycle,
  record: InPlaceRecord,
  { config, connector }: { readonly config: Config; readonly connector: SqlConnector },
): Promise<void> {
  const { dataDir } = config.postgresql
  const control = await c.dataDirectory.controlData(c.signal)
  if (!control) throw new Error(`pg_controldata of PostgreSQL ${record.old.major} cannot read its control file`)
  // The files have password hashes. So they are read by SQL, as a user who may read the whole data directory anyway.
  const connections = [...new Set([rewindUser(config), config.postgresql.superuser])]
    .map((user) => upstreamKeywords(leaderOf(c), user, config))
    .flatMap((keywords) => (keywords ? [connector.connection({ connect_timeout: '3', ...keywords })] : []))
  const read: ReadAtLeader = async (...parameters) => {
    let failure = 'it has no address'
    for (let attempt = 0; attempt < ATTEMPTS && !c.signal.aborted; attempt += 1) {
      if (attempt > 0) await c.clock.sleep(RETRY_MS, c.signal)
      for (const connection of connections) {
        const answer = await connection.query(READ, parameters, budgetOf(c.clock, READ_LIMIT_MS, c.signal))
        if (answer.kind === 'rows') return Buffer.from(textColumn(answer.rows[0] ?? {}, 'part'), 'base64')
        failure = failureText(answer)
      }
    }
    throw new Error(`neither the rewind user nor the superuser can read ${parameters[0]} on the leader: ${failure}`)
  }
  const folder = new UpgradeFolder(dataDir)
  const { newData } = folder
  try {
    await folder.make()
    await buildFromLinks(
      { record, oldData: dataDir, control, newData, leaderLsn: c.view.status.lastLsn, read },
      c.signal,
    )
  } finally {
    for (const connection of connections) connection.close()
  }
  if ((await peekSystemIdentifier(newData)) !== record.new.system)
    throw new Error("the leader's files are of another cluster than the record of the upgrade names")
  // This comes first, because the next agent would not know the way. The operator replaces the pods just after `finish`.
  await noteReplicaUpgrade(c, 'linked', "it had replayed exactly the old primary's WAL")
  await folder.moveDataIn()
}

/** Starts the linked data as a standby. @returns why they are of no use, or `null` */
export async function startLinked(c: Cycle): Promise<string | null> {
  const { copies, signal } = c
  resetForNewData(c.memory)
  const [leader, end] = [leaderOf(c), (await c.dataDirectory.controlData(signal))?.checkpointLsn]
  const search = async (): Promise<string | undefined> =>
    leader && end ? (await copies.searchWal({ leader, upstream: null, end: walEnd(end) }, signal)).kind : undefined
  let wal = await search()
  if (wal !== 'removed') {
    const request = { upstream: chooseUpstream(c), role: 'replica', timeoutMs: null, reload: false } as const
    if ((await c.lifecycle.follow(request, signal)) === 'failed') return 'PostgreSQL did not start on the linked files'
    // The search reads the configuration, which may have suited only the old version until the start.
    if (wal === 'unknown') wal = await search()
  }
  return wal === 'removed' ? 'the leader and the archive no longer have the WAL since the upgrade' : null
}

/** Notes in the upgrade record which way this member has taken. That is no step of the upgrade, so a consent that names the step stays valid. */
export async function noteReplicaUpgrade(c: Cycle, way: ReplicaUpgrade['way'], reason: string): Promise<void> {
  const own = { way, why: inOneLine(reason, REASON_MAX), at: c.clock.wallMs() }
  for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
    const config = (await freshCycle(c, c.signal))?.view.config
    const record = inPlaceRecordOf(config?.document)
    if (!config || !record) continue
    const document = withInPlaceRecord(config.document, { ...record, replicas: { ...record.replicas, [c.name]: own } })
    if ((await withDcsBudget(c, (budget) => c.dcs.writeConfig(document, config.version, budget))).kind === 'done')
      return
  }
}

function leaderOf({ view }: Cycle): Upstream | null {
  const member = leaderMember(view)
  return member && { kind: 'member', member }
}
