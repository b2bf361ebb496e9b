import { relayed } from '../kind.ts'
import { CONFIGURATION } from './configuration.ts'
import { DCS } from './dcs.ts'
import { REPLICATION } from './replication.ts'
import { SERVER } from './server.ts'
import { STORAGE } from './storage.ts'

/** The part of the table that members report. A member lists its problems in this order. */
export const REPORTED = {
  ...CONFIGURATION,
  ...SERVER,
  ...REPLICATION,
  ...DCS,
  ...STORAGE,
  other: relayed({
    meaning: 'A newer release reports an unknown code.',
    remedy: 'Look it up in the manual of that release.',
  }),
}
