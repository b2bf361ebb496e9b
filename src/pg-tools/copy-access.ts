import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { appendFile, writeFile } from '../files/write.ts'

/**
 * Gives a restored copy an access rule if it has none. If the configuration is outside the data directory, as on Debian, a backup has no
 * pg_hba.conf, and PostgreSQL does not start without one. The new rule admits only the owner of the copy's files, through the socket.
 */
export async function ensureAccessRule(dataDir: string): Promise<void> {
  const file = join(dataDir, 'pg_hba.conf')
  if ((await readFile(file, { encoding: 'utf8', flag: 'a+' })).trim() !== '') return
  await appendFile(join(dataDir, 'postgresql.conf'), "\nunix_socket_permissions = '0700'\n")
  await writeFile(file, 'local all all trust\n')
}
