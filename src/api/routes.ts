import type { AgentControl, ReadingControl } from '../ports/control.ts'
import type { Handler } from './call.ts'
import { dashboardAction as actOnMember, dashboard } from './dashboard/endpoints.ts'
import {
  bootstrap,
  cancelRestart,
  reinitialize,
  reload,
  restart,
  setSuperuserPassword,
  sigterm,
} from './endpoints/actions.ts'
import { activity } from './endpoints/activity-endpoint.ts'
import { backupStorage, tryBackupStorage } from './endpoints/backup-storage-endpoint.ts'
import { backups, beginBackup } from './endpoints/backups-endpoint.ts'
import { certificates, changeCertificates } from './endpoints/certificates-endpoint.ts'
import { checkup, probe, rehearse } from './endpoints/checks.ts'
import { workerEvent } from './endpoints/citus-endpoint.ts'
import { patchConfig, readConfig, replaceConfig } from './endpoints/config-endpoint.ts'
import { endFailsafe, grantFailsafe } from './endpoints/failsafe-endpoint.ts'
import { journal } from './endpoints/journal-page.ts'
import { peerLease } from './endpoints/peer-lease-endpoint.ts'
import {
  cluster,
  description,
  failsafe,
  healthCheck,
  history,
  liveness,
  metrics,
  ready,
  status,
} from './endpoints/reading.ts'
import { checkRejoin } from './endpoints/rejoin-endpoint.ts'
import { routing, routingAnswer, routingStatus } from './endpoints/routing-endpoint.ts'
import { cancelSwitchover, failover, switchover } from './endpoints/switchover.ts'
import { followUpgrade } from './endpoints/upgrade-endpoint.ts'
import { hotBlocks, topUp } from './endpoints/warm-endpoint.ts'

export interface Route<Control extends ReadingControl = AgentControl> {
  readonly handler: Handler<Control>
  /**
   * With `null` the route is open to all. Otherwise it has access control, and this says which members `allowlist_include_members` admits.
   * - `members-of-view`: those in the last read of the DCS.
   * - `last-known-members`: those in the last read that had a leader.
   * - `only-members-of-failsafe`: those in the `failsafe` key.
   * - `members-of-failsafe`: the same, but addresses are checked only if `restapi.allowlist` is set too (spec rest-api.md 4).
   */
  readonly guard: 'members-of-view' | 'members-of-failsafe' | 'only-members-of-failsafe' | 'last-known-members' | null
  readonly readsBody: boolean
  /** The route also accepts the credentials of `restapi.routers`, which no other route does. */
  readonly isForRouters?: true
  /**
   * An API without any protection does not limit this route to the members' hosts, because a refusal of the wrong
   * caller would cost an outage. The route changes nothing in the cluster, or its handler checks the message.
   */
  readonly admitsAnyAddress?: true
}

/** `matriarch observe` serves these paths in place of `ROUTES`, and only for GET, HEAD and OPTIONS. */
export interface ObserverRoutes {
  readonly reader: ReadingControl
  readonly routes: ReadonlyMap<string, Route<ReadingControl>>
}

type Method = 'GET' | 'PATCH' | 'PUT' | 'POST' | 'DELETE'

function openRoute(handler: Handler): Route {
  return { handler, guard: null, readsBody: false }
}

function guardedRoute(handler: Handler, options: { readonly body: boolean } = { body: true }): Route {
  return { handler, guard: 'members-of-view', readsBody: options.body }
}

const NO_BODY = { body: false }

/** The key is the first component of the path (spec rest-api.md 2.3). */
export const ROUTES: Readonly<Record<string, Partial<Readonly<Record<Method, Route>>>>> = {
  patroni: { GET: openRoute(status) },
  cluster: { GET: openRoute(cluster) },
  history: { GET: openRoute(history) },
  backups: { GET: openRoute(backups), POST: guardedRoute(beginBackup) },
  'backup-storage': { GET: guardedRoute(backupStorage, NO_BODY), POST: guardedRoute(tryBackupStorage) },
  journal: { GET: openRoute(journal) },
  activity: { GET: guardedRoute(activity, NO_BODY) },
  checkup: { GET: guardedRoute(checkup, NO_BODY) },
  rehearsal: { POST: guardedRoute(rehearse, NO_BODY) },
  warm: { GET: guardedRoute(hotBlocks, NO_BODY), POST: guardedRoute(topUp, NO_BODY) },
  dashboard: { GET: openRoute(dashboard), POST: guardedRoute(actOnMember) },
  config: { GET: openRoute(readConfig), PATCH: guardedRoute(patchConfig), PUT: guardedRoute(replaceConfig) },
  metrics: { GET: openRoute(metrics) },
  liveness: { GET: openRoute(liveness) },
  probe: { GET: openRoute(probe) },
  readiness: { GET: openRoute(ready) },
  failsafe: {
    GET: openRoute(failsafe),
    POST: { handler: grantFailsafe, guard: 'members-of-failsafe', readsBody: true, admitsAnyAddress: true },
    // A failsafe consent (POST) can only delay a failover, but its end (DELETE) allows one. So here `allowlist_include_members` limits the callers
    // even without `restapi.allowlist`.
    DELETE: { handler: endFailsafe, guard: 'only-members-of-failsafe', readsBody: true },
  },
  // The heartbeats of fast failover have to get through while the DCS does not answer, and are too frequent to be journalled.
  'peer-lease': { POST: { handler: peerLease, guard: 'last-known-members', readsBody: true, admitsAnyAddress: true } },
  reload: { POST: guardedRoute(reload, NO_BODY) },
  restart: { POST: guardedRoute(restart), DELETE: guardedRoute(cancelRestart, NO_BODY) },
  bootstrap: { POST: guardedRoute(bootstrap, NO_BODY) },
  'superuser-password': { POST: guardedRoute(setSuperuserPassword, NO_BODY) },
  certificates: { GET: guardedRoute(certificates, NO_BODY), POST: guardedRoute(changeCertificates) },
  reinitialize: { POST: guardedRoute(reinitialize) },
  switchover: { POST: guardedRoute(switchover), DELETE: guardedRoute(cancelSwitchover, NO_BODY) },
  failover: { POST: guardedRoute(failover) },
  // Even GET has access control here, because a switchover waits a moment for every router that has polled this route.
  routing: {
    GET: { ...guardedRoute(routing, NO_BODY), isForRouters: true, admitsAnyAddress: true },
    POST: { ...guardedRoute(routingAnswer), isForRouters: true, admitsAnyAddress: true },
  },
  'routing-status': { GET: openRoute(routingStatus) },
  citus: { POST: guardedRoute(workerEvent) },
  // Patroni also serves `/citus` as `/mpp`.
  mpp: { POST: guardedRoute(workerEvent) },
  // This only applies sooner what the DCS records, and a cutover holds the clients until it is answered.
  upgrade: { POST: { ...guardedRoute(followUpgrade, NO_BODY), admitsAnyAddress: true } },
  'rejoin-check': { POST: guardedRoute(checkRejoin) },
  sigterm: { POST: guardedRoute(sigterm, NO_BODY) },
  'openapi.yaml': { GET: openRoute(description) },
}

const HEALTH_CHECK = openRoute(healthCheck)

/**
 * Finds the handler. A read without its own handler is a health check, so an unknown path is unhealthy and never "not found". HEAD and OPTIONS
 * get the code that GET would, so that probes may use either.
 * @returns `null` if there is no such operation, which is a 501
 */
export function findRoute(method: string, segment: string): Route | null {
  const entry = Object.hasOwn(ROUTES, segment) ? ROUTES[segment] : undefined
  switch (method) {
    case 'GET':
    case 'HEAD':
    case 'OPTIONS':
      return entry?.GET ?? HEALTH_CHECK
    case 'PATCH':
    case 'PUT':
    case 'POST':
    case 'DELETE':
      return entry?.[method] ?? null
    default:
      return null
  }
}
