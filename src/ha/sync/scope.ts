import type { ServerScope } from '../local-server.ts'
import type { Cycle } from '../world.ts'

/** What the steps of synchronous replication see and change. */
export type SyncScope = ServerScope &
  Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'dcs' | 'journal' | 'log' | 'configuration' | 'identity'>
