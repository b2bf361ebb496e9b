/**
 * pgBackRest bundles the files up to this size. It reads a bundle in one request, but needs another for each file that a delta restore skips in it.
 * So a delta restore begins with larger files only.
 */
export const BUNDLED_BYTES = 2 * 2 ** 20
