import assert from 'node:assert/strict'
import { rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { leaveRoot, newCluster, postgresBinDir } from '../../test/support/postgres.ts'
import { systemClock } from '../../test/support/real.ts'
import { queryCopy, startCopy, stopCopy } from './copy.ts'

test("a restored copy starts although the cluster's configuration was outside the data directory, and lets the owner of its files log in", async (t) => {
  await leaveRoot()
  const cluster = await newCluster()
  const { dataDir, socketDir } = cluster
  const [binDir, port, logFile] = [await postgresBinDir(), String(cluster.port), join(dataDir, 'copy.log')]
  const place = { dataDir, binDir, port, socketDir, listen: '', accessFile: null, logFile }
  t.after(async () => {
    await stopCopy(place, 'immediate')
    await cluster.remove()
  })
  for (const name of ['postgresql.conf', 'pg_hba.conf', 'pg_ident.conf']) await rm(join(dataDir, name))
  assert.equal(await startCopy(place, systemClock, t.signal), null)
  assert.deepEqual(await queryCopy(place, 'postgres', 'SELECT 1', t.signal), { rows: ['1'] })
  assert.equal((await stat(join(socketDir, `.s.PGSQL.${port}`))).mode & 0o777, 0o700)
})
