import { existsSync } from 'node:fs'
import { chown, mkdir, readFile, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { putFile } from '../../files/put-file.ts'
import type { Target } from '../core/route.ts'
import { includeText } from './include-file.ts'
import { readIniFiles } from './ini-files.ts'
import type { PoolerConfig } from './pooler.ts'

export const PGBOUNCER_INI = '/etc/pgbouncer/pgbouncer.ini'

export interface SetupRequest {
  /** The path of `pgbouncer.ini`. */
  readonly main: string
  readonly text: string
  readonly pooler: Omit<PoolerConfig, 'socket'>
  readonly primary: Pick<Target, 'host' | 'port'>
  /** The user of the router and PgBouncer. */
  readonly owner: { readonly uid: number; readonly gid: number }
}

/**
 * Configures a PgBouncer that serves no database yet. It cannot start without the included file, so that is written first.
 * @returns the files that were written
 * @throws before anything is written, if `pgbouncer.ini` is in use
 */
export async function setUpPooler({ main, text, pooler, primary, owner }: SetupRequest): Promise<readonly string[]> {
  const { include } = pooler
  if (!existsSync(main)) throw new Error(`${main} does not exist: install PgBouncer`)
  const before = await readFile(main)
  const found = await readIniFiles(main, include)
  if (!found?.includesOurs && found?.databases.length !== 0) {
    const why = found ? `has the database ${found.databases[0]?.name}` : 'includes a file that cannot be read'
    throw new Error(`${main} ${why}, and is not replaced. Edit it as "matriarch router print pgbouncer" shows`)
  }
  const written: string[] = []
  if (!existsSync(include)) {
    const isNew = (await mkdir(dirname(include), { recursive: true })) !== undefined
    if (isNew) await chown(dirname(include), owner.uid, owner.gid)
    await putFile(include, includeText(pooler, primary, []), 0o640, owner)
    written.push(include)
  }
  if (found.includesOurs) return written
  const { mode, uid, gid } = await stat(main)
  const kept = `${main}.before-matriarch`
  await putFile(kept, before, mode & 0o777, { uid, gid })
  await putFile(main, text, mode & 0o777, { uid, gid })
  return [...written, kept, main]
}
