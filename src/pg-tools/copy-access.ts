import { appendFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

/**
 * If the configuration is outside the data directory, as on Debian, a backup has no access rules, and PostgreSQL does not start without one.
 * The copy then admits only the owner of its files, through the socket.
 */
export async function ensureAccessRule(dataDir: string): Promise<void> {
  const file = join(dataDir, 'pg_hba.conf')
  if ((await readFile(file, { encoding: 'utf8', flag: 'a+' })).trim() !== '') return
  await appendFile(join(dataDir, 'postgresql.conf'), "\nunix_socket_permissions = '0700'\n")
  await writeFile(file, 'local all all trust\n')
}
