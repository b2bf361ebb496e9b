// A newer major version of PostgreSQL than the tests run with, for those of the upgrade.
import { spawnSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { otherPostgres } from './other-postgres.mjs'

const NEWER = '17'

/** @returns its programs; `{ missing }`: why there are none, in one line */
export function findNewerPostgres() {
  const own = process.env.PGBIN ?? '/usr/lib/postgresql/15/bin'
  const { stdout } = spawnSync(join(own, 'postgres'), ['--version'], { encoding: 'utf8' })
  const major = Number(/ (\d+)/.exec(stdout ?? '')?.[1])
  if (!(major < Number(NEWER))) return { missing: `these tests need one before ${NEWER}, and have ${major || 'none'}` }
  // Its programs know their place by its whole path, and run as another user than root.
  if (process.getuid() === 0 && !isOpenToAll(process.cwd()))
    return { missing: `${process.cwd()} is closed to the user that runs the servers`, notPermitted: true }
  try {
    return { binDir: otherPostgres(NEWER), major: NEWER }
  } catch (error) {
    return { missing: error.message.split('\n')[0] }
  }
}

export function isOpenToAll(path) {
  for (let at = path; at !== '/'; at = dirname(at)) if ((statSync(at).mode & 0o001) === 0) return false
  return true
}
