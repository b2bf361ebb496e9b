/**
 * The agent's release, as the member key and the REST API publish it. Other members compare it with their version limits, so it must be integers
 * separated by dots, and 4.1 or later.
 */
export const VERSION = '6.0.0'
