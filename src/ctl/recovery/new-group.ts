/**
 * `matriarchctl recover` makes this host the primary after the built-in Raft has lost its majority for good. It replaces the Raft group with a new
 * one. This file computes that group's members and DCS keys from each answering host's report of its Raft state (`survey`). The module is pure.
 */
import { printFailoverRequest } from '../../cluster/keys/failover-request.ts'
import { printStatus } from '../../cluster/keys/status.ts'
import { printSyncState } from '../../cluster/keys/sync-state.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import { type Lsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { mergePatch } from '../../config/merge.ts'
import type { Refounding } from '../../raft/replica/refounding.ts'
import { settingsOf } from '../dcs/snapshot.ts'
import { isStrict, peersJoiningNewGroup, type RecoveryFacts } from './verdict.ts'

/**
 * Returns the dynamic configuration after `matriarchctl recover`. The pause is ended, because a paused agent would not start PostgreSQL. Strict mode
 * is suspended, because a single host would take no writes in it. `recovered_at` marks this recovery, so that members which it has left out can be
 * told by their lower value.
 */
export function recoveredConfig(document: JsonObject, wallMs: number, timeline: number | null = null): JsonObject {
  const settings = settingsOf(document)
  return mergePatch(document, {
    pause: null,
    // The value must grow with each run of `matriarchctl recover`, whatever this host's clock says.
    recovered_at: Math.max(Math.floor(wallMs / 1000), settings.recoveredAt + 1),
    recovered_timeline: timeline,
    ...(isStrict(settings) ? { strict_mode_suspended: true } : {}),
  })
}

/** The keys, relative to the cluster's prefix, with which only `name` can become the primary. */
export function keysForSolePrimary(name: string, systemIdentifier: string, config: JsonObject): Record<string, string> {
  const isSynchronous = syncMode(settingsOf(config)) !== 'off'
  return {
    [KEYS.initialize]: systemIdentifier,
    [KEYS.config]: printJson(config),
    [KEYS.failover]: printJson(
      printFailoverRequest({ leader: null, candidate: name, scheduledAt: null, recovery: true }),
    ),
    ...(isSynchronous ? { [KEYS.sync]: printJson(printSyncState(name, [], 0)) } : {}),
  }
}

export function withPrefix(prefix: string, keys: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(keys).map(([key, value]) => [prefix + key, value]))
}

/**
 * The new group has this host as its only voter, and the survivors that follow it as learners. `replaces` lists every Raft group that the answering
 * hosts know of, so that the members of those groups can tell that theirs is obsolete.
 */
export function newGroup(
  { own, peers, view }: RecoveryFacts,
  { group, prefix, wallMs }: { readonly group: string; readonly prefix: string; readonly wallMs: number },
): Refounding {
  const { name, systemIdentifier, dynamic, walEnd } = own.host
  const surveys = [own, ...peers].map(({ survey }) => survey)
  // The keys `sync` and `failsafe` are dropped, because they name lost hosts as synchronous standbys, or as members whose consent is needed.
  const outdated = [KEYS.sync, KEYS.failsafe, KEYS.legacyOptime].map((key) => prefix + key)
  // Leased keys, which are the leader key and the member keys, are dropped too.
  const kept = own.survey.keys.filter(({ key, isLeased }) => !isLeased && !outdated.includes(key))
  // The `status` key keeps its reserved timeline and its slots. Its WAL position is lowered to this member's, or the difference would count as lag.
  const { leader: _leader, shutdownLsn: _shutdownLsn, ...status } = view.status
  const lastLsn = Math.min(status.lastLsn, walEnd?.lsn ?? ZERO_LSN) as Lsn
  const config = recoveredConfig(view.config?.valid ? view.config.document : dynamic, wallMs, walEnd?.timeline)
  const groups = surveys.flatMap(({ group: one, successor }) => [one, successor?.group, ...(successor?.replaces ?? [])])
  return {
    group,
    replaces: [...new Set(groups.filter((one) => typeof one === 'string'))],
    // A member without a Raft log is not listed as a learner, because it joins the new group by itself.
    learners: peersJoiningNewGroup({ own, peers }).flatMap(({ survey }) => (survey.group === null ? [] : [survey.id])),
    lastIndex: Math.max(...surveys.flatMap(({ lastIndex, successor }) => [lastIndex, successor?.lastIndex ?? 0])),
    keys: {
      ...Object.fromEntries(kept.map(({ key, value }) => [key, value])),
      ...withPrefix(prefix, {
        ...keysForSolePrimary(name, systemIdentifier ?? '', config),
        [KEYS.status]: printJson(printStatus({ ...status, lastLsn })),
      }),
    },
  }
}
