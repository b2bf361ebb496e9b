import type { Member } from '../../test/harness/member.ts'
import { query } from '../../test/harness/sql.ts'
import type { UpgradeScene } from '../../test/harness/upgrade/scene.ts'

const LIMIT_MS = 1_800_000

/**
 * Changes one value of a large table on the subscriber. `verify` must name that row, and nothing else.
 * @returns how many seconds `verify` took
 */
export async function findChangedValue(
  { newer, clients }: UpgradeScene,
  leader: Member,
  rows: number,
): Promise<number> {
  const fill = `CREATE TABLE narrow AS SELECT id, id % 1000 AS value FROM (SELECT generate_series(1, ${rows}) AS id) AS ids; ALTER TABLE narrow ADD PRIMARY KEY (id)`
  await query(leader.server, fill, [], LIMIT_MS)
  await newer.follow()
  const id = Math.ceil(rows * 0.77)
  const follower = await newer.leader()
  await follower.sql(`BEGIN READ WRITE; UPDATE narrow SET value = value + 1 WHERE id = ${id}; COMMIT`)
  clients.newRound()
  const began = performance.now()
  const { code, stdout, stderr } = await newer.upgrade('verify')
  const seconds = (performance.now() - began) / 1000
  process.stderr.write(`${stderr}${stdout}`)
  if (
    code !== 3 ||
    !stdout.includes(`(id) = (${id})`) ||
    !/Failed: 1 difference \(postgres: public.narrow\), \d+ tables/.test(stdout)
  )
    throw new Error('verify did not find the changed value, or did not find all else equal')
  return seconds
}
