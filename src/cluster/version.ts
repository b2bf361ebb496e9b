/**
 * The agent's release, as the member key and the REST API publish it. Other members compare it with their version limits, so it must be integers
 * separated by dots, and 4.1 or later.
 */
export const VERSION = '6.0.0'

/** The first release with quorum commit as its default. Earlier agents know neither the conversion nor a switchover to a standby outside `sync`. */
export const FIRST_WITH_DEFAULT_QUORUM: readonly number[] = [6, 0]
