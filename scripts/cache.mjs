// Where fetched programs are kept, for all checkouts. It is JavaScript because scripts that run uncompiled use it too.
import { chmodSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'

/** For root the cache is outside the home directory, because the tests then run their servers as another user, who cannot enter root's home. */
export const CACHE = process.getuid?.() === 0 ? '/var/cache/matriarch-check' : join(homedir(), '.cache/matriarch')

/**
 * Returns a folder of the cache, and makes it on first use. It is filled under a temporary name and renamed when complete, so that an
 * interrupted or concurrent run leaves no partial folder.
 * @param {string} name
 * @param {(making: string, final: string) => void} make fills `making`; paths that it writes into files have to begin with `final`
 * @returns {string}
 */
export function cached(name, make) {
  const final = join(CACHE, name)
  if (existsSync(final)) return final
  process.stderr.write(`    fetching ${final}, once\n`)
  const umask = process.umask(0o022)
  mkdirSync(CACHE, { recursive: true })
  const making = mkdtempSync(join(CACHE, `.${name}-`))
  try {
    chmodSync(making, 0o755)
    make(making, final)
    if (!existsSync(final)) renameSync(making, final)
    return final
  } finally {
    process.umask(umask)
    rmSync(making, { recursive: true, force: true })
  }
}
