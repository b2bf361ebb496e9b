/*
 * `matriarchctl upgrade` dispatches the steps of a major upgrade. There are two methods: logical replication to a second cluster (the two clusters
 * are the `sides`), and pg_upgrade in place. `status`, `back`, `finish` and `abort` serve both, and go by the upgrade record in the DCS.
 */
import { isAbsolute, resolve } from 'node:path'
import { lockOwner } from '../../cluster/keys/view.ts'
import { defineCommand, flag, float, integer, optional, text, withDefault, word } from '../cli/command.ts'
import { clusterName, readGroup, readOwnGroup } from '../dcs/reading.ts'
import { CtlError, UsageError } from '../errors.ts'
import type { Session } from '../session.ts'
import { cutOver } from '../upgrade/change-sides.ts'
import { checkText, checkUpgrade, hasBlockingFinding } from '../upgrade/check.ts'
import { abort, finish } from '../upgrade/end.ts'
import { refusalsInPlace, upgradeInPlace } from '../upgrade/in-place/begin.ts'
import { abortInPlace, finishInPlace, latestInPlace, rollBackInPlace } from '../upgrade/in-place/end.ts'
import { inPlaceText } from '../upgrade/in-place/progress.ts'
import { leaderServer } from '../upgrade/leader-server.ts'
import { copyCluster, writeMemberFile } from '../upgrade/new-member.ts'
import { prepare } from '../upgrade/prepare.ts'
import { rehearse } from '../upgrade/rehearse.ts'
import { isSubscribed, readUpgradeRecordOf, withSides } from '../upgrade/sides.ts'
import { agentRoles, oneSideText, statusText, upgradeStatus } from '../upgrade/status.ts'
import { verify } from '../upgrade/verify.ts'
import { warnOfSetup } from '../upgrade/warnings.ts'

/** The exit code if the checks or the verification find an obstacle. `--strict` uses the same code. */
const REFUSED = 3
const ACTIONS = [
  'check',
  'rehearse',
  'prepare',
  'member',
  'copy',
  'status',
  'verify',
  'switch',
  'back',
  'finish',
  'abort',
  'in-place',
] as const

export default defineCommand({
  description:
    'Upgrades a cluster to a new PostgreSQL major version, with rollback. check reads only, and ends with 3 if an issue blocks the upgrade; ' +
    'rehearse upgrades a full copy and discards it. prepare sets up logical replication to a cluster of the new version, member writes the configuration ' +
    'of its members, and their agents run copy. status shows the progress. verify compares the rows of both clusters and checks their indexes, and ends with 3 unless they pass. ' +
    'switch is the cutover: it pauses clients briefly and moves them to the new version, ' +
    'back is the rollback, and keeps their writes. finish ends the upgrade on the new cluster, abort on the old one. ' +
    'in-place needs no second cluster: clients wait while the leader converts its data, and one replica keeps the old data until finish; back then loses what was written since.',
  arguments: { action: word(ACTIONS), cluster: optional('CLUSTER_NAME') },
  options: {
    to: integer('--to', 'The new major version, such as 17'),
    binDir: text('--bin-dir', 'Directory of the binaries of the new version', 'PATH'),
    oldBinDir: text('--old-bin-dir', 'Directory of the binaries of the old version (copy)', 'PATH'),
    into: text('--into', 'Scratch directory of the rehearsal, with space for all data; empty or missing', 'PATH'),
    file: text('--file', 'The configuration file that member writes', 'PATH'),
    dataDir: text('--data-dir', 'Data directory of the new member (default: beside the old one)', 'PATH'),
    port: integer('--port', 'Port of PostgreSQL of the new member (default: the next one)'),
    restPort: integer('--rest-port', 'Port of its REST server (default: the next one)'),
    inPlace: flag('--in-place', 'Run check or rehearse for an in-place upgrade'),
    keep: text('--keep', 'The replica that keeps the old data (in-place; default: the last by name)', 'NAME'),
    force: flag('--force', 'Do not ask for confirmation; switch and back end transactions that stay open'),
    afterSwitchover: flag(
      '--after-switchover',
      'A new leader of either cluster came by a planned switchover: no rows are missing',
    ),
    acceptDifferences: flag(
      '--accept-differences',
      'switch, back and finish continue although rows or schemas of the clusters differ',
    ),
    limit: withDefault(
      float(
        '--limit',
        'Seconds that clients wait at most in switch and back, and the writers of a table in verify (default 2)',
      ),
      2,
    ),
  },
  async run(session, { action, cluster: given }, options) {
    const cluster = clusterName(session, given)
    const { limit } = options
    if (!(limit > 0 && limit <= 8)) throw new UsageError('--limit: expected seconds, more than 0 and at most 8')
    if (action === 'prepare' || (['check', 'rehearse'].includes(action) && !options.inPlace))
      refuseSingleClusterStore(session, cluster, major(options.to))
    const inPlace = ['status', 'back', 'finish', 'abort'].includes(action)
      ? await latestInPlace(session, cluster)
      : null
    switch (action) {
      case 'in-place':
        return upgradeInPlace(session, cluster, {
          ...options,
          to: major(options.to),
          binDir: options.binDir && resolve(options.binDir),
        })
      case 'check':
      case 'rehearse':
        return check(session, cluster, { ...options, to: major(options.to), isRehearsal: action === 'rehearse' })
      case 'prepare':
        return prepare(session, cluster, { binDir: options.binDir, to: major(options.to) })
      case 'member':
        return writeMemberFile(session, cluster, {
          ...options,
          to: major(options.to),
          file: path(options.file, 'member needs --file PATH, the configuration that it writes'),
        })
      case 'copy':
        return copyCluster(session, { ...options, to: major(options.to) })
      case 'status':
        return inPlace ? session.terminal.write(inPlaceText(inPlace)) : status(session, cluster)
      case 'verify':
        if (!(await verify(session, cluster, limit * 1000))) session.exitWith(REFUSED)
        return
      case 'switch':
      case 'back':
        if (inPlace) return rollBackInPlace(session, inPlace, options.force)
        return cutOver(session, cluster, {
          to: action === 'switch' ? 'new' : 'old',
          limitMs: limit * 1000,
          isAfterSwitchover: options.afterSwitchover,
          acceptsDifferences: options.acceptDifferences,
          endsTransactions: options.force,
        })
      case 'finish':
        return inPlace
          ? finishInPlace(session, inPlace, options.force)
          : finish(session, cluster, options.acceptDifferences)
      case 'abort':
        return inPlace ? abortInPlace(session, inPlace) : abort(session, cluster)
    }
  },
})

/** With the built-in Raft or Kubernetes, the agents of two clusters cannot read one shared upgrade record. */
function refuseSingleClusterStore({ stores: { section } }: Session, cluster: string, to: number): void {
  if (section !== 'raft' && section !== 'kubernetes') return
  const lines = [
    `The upgrade with a second cluster needs etcd, Consul or ZooKeeper, and ${cluster} uses ${section}. Upgrade it in place:`,
    `  matriarchctl upgrade check ${cluster} --to ${to} --in-place`,
    `  matriarchctl upgrade in-place ${cluster} --to ${to}`,
    ...(section === 'kubernetes'
      ? ['If the operator runs the cluster, raise the version in its manifest instead']
      : []),
  ]
  throw new CtlError(lines.join('\n'))
}

interface CheckOptions {
  readonly to: number
  readonly binDir: string | null
  readonly into: string | null
  readonly inPlace: boolean
  readonly keep: string | null
  readonly isRehearsal: boolean
}

async function check(session: Session, cluster: string, { isRehearsal, ...options }: CheckOptions): Promise<void> {
  const into = isRehearsal
    ? path(options.into, 'rehearse needs --into PATH, a scratch directory with space for all data')
    : null
  const group = await readOwnGroup(session, cluster)
  await leaderServer(session, cluster, group).closeAfter(async (server) => {
    const found = await checkUpgrade(session, server, group, options)
    const refusals = options.inPlace ? refusalsInPlace(session, group, options.keep) : []
    const checked = { ...found, findings: [...refusals, ...found.findings] }
    session.terminal.write(checkText(cluster, checked))
    if (hasBlockingFinding(checked)) session.exitWith(REFUSED)
    if (into !== null) await rehearse(session, server, { ...options, group, checked, into })
  })
}

async function status(session: Session, cluster: string): Promise<void> {
  const stored = await readUpgradeRecordOf(session, cluster)
  if (!stored) throw new CtlError(`${cluster} is not being upgraded: matriarchctl upgrade check ${cluster} --to MAJOR`)
  const { record } = stored
  const { view } = await readGroup(session, record.peer)
  if (record.isFinished || lockOwner(view) === null) return session.terminal.write(oneSideText(cluster, record, view))
  await withSides(session, cluster, record, async (sides) => {
    if (!(await isSubscribed(sides.new, record)))
      return session.terminal.write(
        `Clients are on ${cluster}\n  ${record.peer} does not follow yet: run upgrade prepare again\n`,
      )
    session.terminal.write(statusText(cluster, await upgradeStatus(record, sides, agentRoles(session))))
    await warnOfSetup(session, cluster, record)
  })
}

function major(to: number | null): number {
  if (to === null) throw new UsageError("Missing option '--to'.")
  return to
}

function path(given: string | null, otherwise: string): string {
  if (given === null || !isAbsolute(given) || resolve(given) === '/') throw new UsageError(otherwise)
  return resolve(given)
}
