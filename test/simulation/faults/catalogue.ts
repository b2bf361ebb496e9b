import { checkpointersBusy } from './checkpointer.ts'
import { memberCloned } from './clones.ts'
import type { Fault, FaultKind } from './fault.ts'
import * as hosts from './hosts.ts'
import * as local from './local.ts'
import * as operator from './operator.ts'
import * as processes from './processes.ts'
import * as stalls from './stalls.ts'
import * as store from './store.ts'
import * as wires from './wires.ts'

export const CATALOGUE: Readonly<Record<FaultKind, Fault>> = {
  'agent killed': processes.agentKilled,
  'agent frozen': processes.agentFrozen,
  'agent slow': processes.agentSlow,
  'agent stopped': processes.agentStopped,
  'postmaster killed': processes.postmasterKilled,
  'postmaster frozen': processes.postmasterFrozen,
  'host crashed': processes.hostCrashed,
  'host frozen': processes.hostFrozen,
  'power failure': hosts.powerFailure,
  'host paused': hosts.hostPaused,
  'member cloned': memberCloned,
  'disk hangs': processes.diskHangs,
  'disk slow': processes.diskSlow,
  'checkpointers busy': checkpointersBusy,
  'syncs slow': processes.syncsSlow,
  'restart in a long transaction': processes.restartInLongTransaction,
  'promotion hangs': processes.promotionHangs,
  'replay lags': processes.replayLags,
  'port blocked': stalls.portBlocked,
  'postmaster deaf': stalls.postmasterDeaf,
  'connections full': stalls.connectionsFull,
  'disk probe broken': stalls.diskProbeBroken,
  'shared storage hangs': stalls.sharedStorageHangs,
  'member isolated': wires.memberIsolated,
  'members parted': wires.membersParted,
  'member without store': wires.memberWithoutStore,
  'one way cut': wires.oneWayCut,
  'bad wire': wires.badWire,
  'store hangs': store.storeHangs,
  'store slow': store.storeSlow,
  'store errors': store.storeErrors,
  'store forbids': store.storeForbids,
  'store loses replies': store.storeLosesReplies,
  'store stale': store.storeStale,
  'leader key deleted': store.leaderKeyDeleted,
  'store wiped': store.storeWiped,
  'store restored': store.storeRestored,
  'wall clock set': operator.wallClockSet,
  switchover: operator.switchover,
  'manual failover': operator.manualFailover,
  restart: operator.restart,
  reinitialize: operator.reinitialized,
  paused: operator.paused,
  'bulk load': operator.bulkLoad,
  'standby cluster promoted': operator.standbyClusterPromoted,
  'becomes a standby cluster': operator.becomesStandbyCluster,
  'restart scheduled': operator.restartScheduled,
  'system identifier overwritten': operator.systemIdentifierOverwritten,
  'data lost': local.dataLost,
  'data away': local.dataAway,
  'pre-promote script slow': local.prePromoteSlow,
  'pre-promote script fails': local.prePromoteFails,
  'guard broken': local.guardBroken,
  'session lost': store.sessionLost,
}
