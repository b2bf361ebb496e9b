/**
 * `upgrade verify` shows that both clusters of an upgrade by logical replication have the same data. Replication alone does not prove that: a
 * failover can lose rows, and a superuser can write to the subscriber. The result is saved in both clusters, where `switch`, `back` and `finish` read
 * it.
 */

import { otherSide, type UpgradeRecord } from '../../upgrade/core/record.ts'
import {
  hasPassed,
  newVerification,
  type RelationVerdict,
  supersedesVerification,
  type Verification,
  verificationText,
  withVerdict,
} from '../../upgrade/core/verification.ts'
import { compareSides, sharedTemplates } from '../../upgrade/following/compare.ts'
import { checkIndex, type Index, indexesOf, loadAmcheck } from '../../upgrade/verify/indexes.ts'
import {
  isSubscriberAhead,
  lastVerification,
  markVerifiedUpTo,
  positionBeforeVerify,
  saveVerification,
} from '../../upgrade/verify/result.ts'
import { compareRows, type Table, tablesOf } from '../../upgrade/verify/rows.ts'
import { awaitSubscriber, CATCH_UP_MS, type DatabasePair } from '../../upgrade/verify/snapshots.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'
import { ProgressDisplay, withProgress } from '../term/progress.ts'
import { LeaderServer } from './leader-server.ts'
import { type ClusterSide, isSubscribed, readUpgradeRecordOf, withSides } from './sides.ts'
import { agentRoles, differenceLines, searchPathTexts } from './status.ts'

/** The publisher is the cluster that serves the clients. */
type Sides = readonly [publisher: ClusterSide, subscriber: ClusterSide]

/** What there is to check in one database. */
interface DatabaseChecks {
  readonly database: string
  /** The logical slot that replicates the database, or `null` for a template database, which has none. */
  readonly slot: string | null
  readonly tables: readonly Table[]
  readonly indexes: readonly (readonly [ClusterSide, readonly Index[]])[]
}

/**
 * Compares definitions and rows of both clusters and checks their indexes, while clients work.
 * @param limitMs the longest time that the writers of a table wait
 * @returns whether everything was checked and is in order
 */
export async function verify(session: Session, scope: string, limitMs: number): Promise<boolean> {
  const record = (await readUpgradeRecordOf(session, scope))?.record
  if (!record || record.isFinished)
    throw new CtlError(`verify compares the two clusters of an upgrade, and ${scope} has no second cluster now`)
  if (record.isMoving) throw new CtlError('Clients are being moved: try again in a moment')
  return withSides(session, scope, record, async (both) => {
    if (!(await isSubscribed(both.new, record)))
      throw new CtlError(`${record.peer} does not follow yet: run upgrade prepare again`)
    const sides: Sides = [both[record.clients], both[otherSide(record.clients)]]
    const areAlike = await verifyDefinitions(session, record, sides)
    const result = await verifyData(session, record, sides, limitMs)
    const isFine = areAlike && hasPassed(result)
    session.terminal.write(
      `${isFine ? 'Success' : 'Failed'}: ${areAlike ? '' : 'see the schema differences above; '}${verificationText(result)}\n`,
    )
    return isFine
  })
}

/**
 * Prints the differences between both schemas, and returns whether there is nothing to report. The result is not saved, because each cutover compares
 * the definitions again.
 */
async function verifyDefinitions(
  session: Session,
  record: UpgradeRecord,
  [publisher, subscriber]: Sides,
): Promise<boolean> {
  session.terminal.write(`Comparing ${subscriber.scope} with ${publisher.scope}, which has the clients\n`)
  const databases = Object.keys(record.slots)
  const differences = await compareSides(publisher.server, subscriber.server, {
    databases,
    agents: agentRoles(session),
  })
  const lines = differenceLines(differences, publisher.scope, subscriber.scope)
  for (const text of await searchPathTexts(publisher, databases)) lines.push(`  ${text}`)
  for (const line of lines) session.terminal.write(`${line}\n`)
  return lines.length === 0
}

/** Compares the rows of each table, checks the indexes of both clusters, and saves the result. */
async function verifyData(
  session: Session,
  record: UpgradeRecord,
  sides: Sides,
  limitMs: number,
): Promise<Verification> {
  const { terminal, clock } = session
  const [publisher, subscriber] = sides
  const servers = [publisher.server, subscriber.server]
  // Each primary's WAL position and timeline before the comparison. Equal rows prove nothing about later writes or
  // failovers.
  const startPositions = await Promise.all(servers.map(positionBeforeVerify))
  if (await isSubscriberAhead(publisher.server, subscriber.server))
    throw new CtlError(
      `${subscriber.scope} has received WAL that ${publisher.scope} lost in a failover, and skips new commits. End the upgrade where the clients are`,
    )
  const checks = await listChecks(record, sides)
  const items = checks.flatMap(({ tables, indexes }) => [...tables, ...indexes.flatMap(([, list]) => list)])
  const totalBytes = items.reduce((sum, { bytes }) => sum + bytes, 0)
  const bar = new ProgressBar(session, totalBytes)
  let result = newVerification(clock.wallMs())
  for (const work of checks) {
    // A session in a template database would keep CREATE DATABASE from using it, so all sessions are closed.
    for (const server of servers) server.close()
    for await (const [name, verdict] of checkDatabase(session, sides, work, { limitMs, bar })) {
      result = withVerdict(result, `${work.database}: ${name}`, verdict)
      if ('reason' in verdict) {
        terminal.write(
          `  ${work.database}: ${name} ${verdict.kind === 'different' ? 'differs' : 'was not checked'}: ${verdict.reason}\n`,
        )
      }
      // A difference between the clusters is saved at once, so that it stays on record if the command is interrupted.
      if (verdict.kind === 'different') await saveVerification(servers, result)
    }
  }
  // A run that could not check everything does not replace a saved result that has a difference.
  if (supersedesVerification(result, await lastVerification(servers))) await saveVerification(servers, result)
  // `result.tables` counts the equal tables. If all are equal, earlier failovers and writes to the subscriber have done no harm, and no longer block
  // a cutover.
  if (result.tables === checks.flatMap(({ tables }) => tables).length)
    await Promise.all(startPositions.map(markVerifiedUpTo))
  return result
}

async function listChecks({ slots }: UpgradeRecord, sides: Sides): Promise<readonly DatabaseChecks[]> {
  const [publisher, subscriber] = sides
  const slotByDatabase = new Map(Object.entries(slots))
  const checks: DatabaseChecks[] = []
  for (const database of new Set([
    ...slotByDatabase.keys(),
    ...(await sharedTemplates(publisher.server, subscriber.server)),
  ]))
    checks.push({
      database,
      slot: slotByDatabase.get(database) ?? null,
      tables: await tablesOf(publisher.server, database),
      indexes: await Promise.all(sides.map(async (side) => [side, await indexesOf(side.server, database)] as const)),
    })
  return checks
}

/** Yields the name and the verdict of each table and index of one database. */
async function* checkDatabase(
  session: Session,
  [publisher, subscriber]: Sides,
  { database, slot, tables, indexes }: DatabaseChecks,
  { limitMs, bar }: { readonly limitMs: number; readonly bar: ProgressBar },
): AsyncGenerator<readonly [string, RelationVerdict]> {
  const { clock, signal } = session
  // This second session can hold off a table's writers while both clusters take a snapshot of it.
  const locker = new LeaderServer(session, publisher.server.login)
  const pair: DatabasePair = {
    database,
    slot,
    publisher: publisher.server,
    subscriber: subscriber.server,
    locker,
    limitMs,
    clock,
    signal,
  }
  const names = { publisher: publisher.scope, subscriber: subscriber.scope }
  try {
    await withProgress(session, `Waiting for the replication of ${database}`, CATCH_UP_MS, () => awaitSubscriber(pair))
    for (const table of tables) {
      const verdict = await bar.during(`${database}: ${table.name}`, table.bytes, (onProgress) =>
        compareRows(pair, table, { names, onProgress }),
      )
      yield [table.name, verdict]
      // `awaitSubscriber` throws if replication has stopped. That ends the check, because the comparison of each further table would wait in vain.
      if (verdict.kind === 'unchecked') await awaitSubscriber(pair)
    }
    for (const [{ scope, server }, list] of indexes) {
      const reason = list.length === 0 ? null : await loadAmcheck(server, database)
      if (reason !== null) yield [`each index on ${scope}`, { kind: 'unchecked', reason }]
      for (const index of reason === null ? list : []) {
        const name = `index ${index.name} on ${scope}`
        yield [name, await bar.during(`${database}: ${name}`, index.bytes, () => checkIndex(server, database, index))]
      }
    }
  } finally {
    locker.close()
  }
}

/** The progress through tables and indexes of known sizes. */
class ProgressBar {
  readonly #signal: AbortSignal
  readonly #display: ProgressDisplay
  readonly #totalBytes: number
  #doneBytes = 0

  constructor(session: Pick<Session, 'terminal' | 'clock' | 'signal'>, totalBytes: number) {
    this.#signal = session.signal
    this.#display = new ProgressDisplay(session)
    this.#totalBytes = totalBytes
  }

  /** @param work may report the fraction of its bytes that is done, from 0 to 1 */
  async during<T>(what: string, bytes: number, work: (onProgress: (part: number) => void) => Promise<T>): Promise<T> {
    this.#signal.throwIfAborted()
    const before = this.#doneBytes
    const reach = (part: number): void => {
      this.#doneBytes = Math.max(this.#doneBytes, before + Math.round(Math.min(part, 1) * bytes))
      this.#display.report('verify', { doneBytes: this.#doneBytes, totalBytes: this.#totalBytes })
    }
    reach(0)
    return this.#display.during(() => work(reach), what).finally(() => reach(1))
  }
}
