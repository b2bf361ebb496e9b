import type { Scenario } from '../scenario.ts'
import * as clones from './clones.ts'
import * as failsafe from './failsafe.ts'
import * as idle from './idle-primaries.ts'
import * as leases from './leases.ts'
import * as lost from './lost-sessions.ts'
import * as timeline from './new-timeline.ts'
import * as pause from './pause.ts'
import * as planned from './planned-stops.ts'
import * as replication from './replication.ts'
import * as snapshots from './snapshots.ts'
import * as standbys from './stalled-standbys.ts'
import * as stalls from './stalls.ts'
import * as store from './store.ts'

/** All regression scenarios. museum.test.ts runs each with and without its safeguard. */
export const MUSEUM: readonly Scenario[] = [
  ...Object.values(leases),
  ...Object.values(store),
  ...Object.values(replication),
  ...Object.values(standbys),
  ...Object.values(failsafe),
  ...Object.values(idle),
  ...Object.values(stalls),
  ...Object.values(pause),
  ...Object.values(planned),
  ...Object.values(lost),
  ...Object.values(snapshots),
  ...Object.values(clones),
  ...Object.values(timeline),
]
