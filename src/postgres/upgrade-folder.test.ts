import assert from 'node:assert/strict'
import {
  mkdirSync,
  mkdtempSync,
  promises,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, mock, test } from 'node:test'
import { systemClock } from '../system/clock.ts'
import { peekSystemIdentifier } from './control-data.ts'
import { UpgradeFolder } from './upgrade-folder.ts'

const { signal } = new AbortController()
const root = realpathSync(mkdtempSync(join(tmpdir(), 'upgrade-folder-')))
after(() => rmSync(root, { recursive: true }))

function cluster(path: string, system: bigint): void {
  for (const name of ['global', 'pg_wal']) mkdirSync(join(path, name), { recursive: true })
  writeFileSync(join(path, 'global/pg_control'), new BigUint64Array([system, 0n, 0n]))
  for (const name of ['pg_hba.conf', `pg_wal/of-${system}`]) writeFileSync(join(path, name), String(system))
}

/**
 * Creates a data directory in the state that pg_upgrade from 15 to 17 leaves, with `pg_wal` as a link to another place. Each cluster's system
 * identifier is its version number.
 */
async function converted(): Promise<string> {
  const data = join(mkdtempSync(join(root, 'host-')), 'data')
  cluster(data, 15n)
  renameSync(join(data, 'pg_wal'), `${data}-wal`)
  symlinkSync(`${data}-wal`, join(data, 'pg_wal'))
  const folder = new UpgradeFolder(data)
  await folder.make()
  cluster(folder.newData, 17n)
  await folder.moveDataIn()
  renameSync(join(folder.oldData, 'global/pg_control'), join(folder.oldData, 'global/pg_control.old'))
  return data
}

/** Runs `work`, and makes every file operation after the first `change` ones fail, as if the agent had died. @returns whether any has failed */
async function diesAt(change: number, work: () => Promise<void>): Promise<boolean> {
  let left = change
  for (const name of ['rename', 'rm', 'cp', 'symlink'] as const) {
    const real = promises[name]
    mock.method(promises, name, (...args: unknown[]): unknown => {
      left -= 1
      if (left < 0) throw new Error('killed')
      return Reflect.apply(real, promises, args)
    })
  }
  syncBuiltinESMExports()
  await work().catch((error: Error) => assert.equal(error.message, 'killed'))
  mock.restoreAll()
  syncBuiltinESMExports()
  return left < 0
}

for (const [decided, expected] of [
  ['17', '17'],
  [null, '15'],
  ['18', '15'],
] as const)
  test(`after pg_upgrade has made a cluster with the system identifier 17 from one of version 15, and the DCS has accepted the identifier ${decided} (null: none), the data directory ends up with version ${expected}, despite a crash at any file operation`, async () => {
    let change = 0
    for (let hasDied = true; hasDied; change += 1) {
      const data = await converted()
      const settle = (): Promise<void> => new UpgradeFolder(data).moveDataBack(decided, systemClock, signal)
      hasDied = await diesAt(change, settle)
      await settle()
      assert.equal(await peekSystemIdentifier(data), expected)
      assert.equal(readFileSync(join(data, 'pg_hba.conf'), 'utf8'), '15')
      assert.equal(realpathSync(join(data, 'pg_wal')), `${data}-wal`)
      assert.deepEqual(readdirSync(`${data}-wal`), [`of-${expected}`])
      assert.deepEqual(readdirSync(join(data, '..')), ['data', 'data-wal'])
    }
    assert.ok(change > 3)
  })

test('a replica that was killed while it linked its files keeps its old data, even if the new cluster has its control file already', async () => {
  const data = join(mkdtempSync(join(root, 'host-')), 'data')
  cluster(data, 15n)
  const folder = new UpgradeFolder(data)
  await folder.make()
  cluster(folder.newData, 17n)
  await folder.moveDataBack('17', systemClock, signal)
  assert.equal(await peekSystemIdentifier(data), '15')
  assert.deepEqual(readdirSync(join(data, '..')), ['data'])
})

test("the list of links from an earlier upgrade does not replace the new cluster's", async () => {
  const data = await converted()
  const folder = new UpgradeFolder(data)
  mkdirSync(join(folder.oldData, 'pgsql_tmp.upgrade/earlier'), { recursive: true })
  mkdirSync(join(folder.newData, 'pgsql_tmp.upgrade/present'), { recursive: true })
  await folder.moveDataBack('17', systemClock, signal)
  assert.deepEqual(readdirSync(join(data, 'pgsql_tmp.upgrade')), ['present'])
})

test('a folder with the name of the upgrade folder that an administrator has made is left alone', async () => {
  const data = join(root, 'own')
  mkdirSync(`${data}.upgrade`, { mode: 0o700 })
  for (const path of [data, `${data}.upgrade`]) cluster(path, 15n)
  await new UpgradeFolder(data).moveDataBack(null, systemClock, signal)
  await assert.rejects(new UpgradeFolder(data).make(), /is in the way/)
})

test('a folder that an administrator has added to the old data directory moves to the upgraded one, even if its name begins with pg_', async () => {
  const data = await converted()
  const folder = new UpgradeFolder(data)
  for (const name of ['pg_archive', 'pg_xact']) mkdirSync(join(folder.oldData, name))
  await folder.moveDataBack('17', systemClock, signal)
  assert.deepEqual(readdirSync(data), ['global', 'pg_archive', 'pg_hba.conf', 'pg_wal'])
})

test('the old data are not deleted if they are the only copy, because the new cluster was removed by hand', async () => {
  const folder = new UpgradeFolder(await converted())
  rmSync(folder.newData, { recursive: true })
  await assert.rejects(folder.moveDataBack(null, systemClock, signal), /may have the only data/)
  assert.deepEqual(readdirSync(join(folder.oldData, 'global')), ['pg_control.old'])
})
