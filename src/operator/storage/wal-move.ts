/*
 * Prepares the move of a running cluster's WAL to a volume of its own, when `spec.walVolume` is added to its manifest.
 */
import { withBudget } from '../../ports/clock.ts'
import { normal } from '../core/events.ts'
import type { Pod } from '../core/kubernetes.ts'
import { labelsOf } from '../core/names.ts'
import { claimTemplates, GROWN_FROM } from '../core/storage/claims.ts'
import { VOLUMES } from '../core/storage/spec.ts'
import { judgeWalMove } from '../core/storage/wal-move.ts'
import { type ReachablePod, readPod } from '../observation.ts'
import { inDatabase, withLeader } from '../parts/leader-access.ts'
import type { ReconcileScope } from '../parts/reconcile-scope.ts'
import type { Report } from '../parts/report.ts'
import { readClaims } from './claims.ts'

const MEASURE_MS = 5000

/**
 * If the members' present WAL does not fit into `spec.walVolume.size`, this creates larger claims before the StatefulSet gets the WAL volume. That
 * has to happen first, because a claim that waits for its first pod cannot be expanded later. A member that does not answer is not measured.
 * @param passwords by user name
 * @returns why the pods must not get the WAL volume yet, or `null` if they may
 */
export async function makeRoomForWal(
  scope: ReconcileScope,
  pods: readonly Pod[],
  passwords: ReadonlyMap<string, string>,
  report: Pick<Report, 'createEvent'>,
): Promise<string | null> {
  const { api, manifest, settings, budget } = scope
  const { namespace, spec } = manifest
  const hasVolume = (pod: Pod): boolean => (pod.spec?.volumes ?? []).some((one) => one.name === VOLUMES.wal.name)
  if (!spec.walVolume || pods.length === 0 || pods.some(hasVolume) || !settings.enable_database_access) return null
  const claims = await readClaims(scope)
  if (typeof claims === 'string') return claims
  if (claims.some(({ kind }) => kind === 'wal')) return null
  const members = pods.map((pod) => readPod(pod, manifest.name, null, new Map())).filter(({ ordinal }) => ordinal >= 0)
  const sizes = await Promise.all(members.map((pod) => walBytes(scope, pod, passwords)))
  const verdict = judgeWalMove(spec.walVolume, Math.max(0, ...sizes))
  if ('refusal' in verdict) return verdict.refusal
  const { size } = verdict
  if (size === spec.walVolume.size) return null
  const template = claimTemplates({ ...spec, walVolume: { ...spec.walVolume, size } }).at(-1)
  const labelsAndAnnotations = {
    labels: labelsOf(manifest, settings),
    annotations: { [GROWN_FROM]: spec.walVolume.size },
  }
  for (const { name } of members) {
    const claim = { ...template, metadata: { ...labelsAndAnnotations, namespace, name: `${VOLUMES.wal.name}-${name}` } }
    const outcome = await api.create(claim, budget)
    if (outcome.kind !== 'done') return outcome.failure
  }
  const message = `the volumes of spec.walVolume begin with ${size}: the members' WAL does not fit into ${spec.walVolume.size}`
  await report.createEvent(normal('VolumeGrows', message), budget)
  return null
}

async function walBytes(
  scope: ReconcileScope,
  pod: ReachablePod,
  passwords: ReadonlyMap<string, string>,
): Promise<number> {
  if (pod.ip === '') return 0
  const sql = "SELECT sum(size)::text AS bytes FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}'"
  const answer = await withBudget(scope.clock, MEASURE_MS, scope.budget.signal, (budget) =>
    // `withLeader` logs in to whichever pod it is given, so it serves for a replica too.
    withLeader({ ...scope, budget }, pod, passwords, (access) =>
      inDatabase(access, 'postgres', (client) => client.query<{ bytes: string }>(sql)),
    ),
  ).catch(() => null)
  return Number(answer?.rows[0]?.bytes) || 0
}
