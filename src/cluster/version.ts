/** The member key and the REST API publish this. Other members compare it, so it must be dotted integers, and 4.1 or later. */
export const VERSION = '5.4.0'
