import { readdirSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import type { Member } from './member.ts'
import { until } from './wait.ts'

const LIMIT_MS = 90_000

/** Without slots, a primary keeps no WAL for an absent member. */
export const RECYCLING = {
  use_pg_rewind: true,
  use_slots: false,
  pg_ctl_timeout: 5,
  parameters: { wal_log_hints: 'on', shared_buffers: '16MB', wal_keep_size: 16, wal_keep_segments: 1 },
}

/** Writes rows, each in a segment of its own, until the primary has removed all the WAL that it has now. */
export async function recycleWal(primary: Member): Promise<void> {
  const [now] = await primary.sql('SELECT pg_walfile_name(pg_current_wal_lsn()) AS name')
  await primary.sql('CREATE TABLE IF NOT EXISTS filler (n serial)')
  await until('the primary has recycled its WAL', LIMIT_MS, async () => {
    for (const sql of ['INSERT INTO filler DEFAULT VALUES', 'SELECT pg_switch_wal()', 'CHECKPOINT'])
      await primary.sql(sql)
    const older = "SELECT 1 FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$' AND substr(name, 9) <= substr($1, 9)"
    return (await primary.sql(older, [now?.['name']])).length === 0
  })
}

/** Lists the directories with the old data that a reinitialization has replaced. */
export function oldData({ dataDir }: Member): readonly string[] {
  return readdirSync(dirname(dataDir)).filter(
    (name) => name.startsWith(`${basename(dataDir)}.`) && /\.(replaced|kept)-/.test(name),
  )
}

/** Waits until the member reports the problem `cannot_reach_leader` with a matching text, and with the reason if one is given. */
export function tells(member: Member, pattern: RegExp, reason: string | null = null): Promise<string> {
  return until(`${member.name} reports ${pattern}`, 2 * LIMIT_MS, async () => {
    const report = (await member.rest('GET', '/patroni'))?.json as
      | { problems?: { code: string; text: string; reasons?: string[] }[] }
      | undefined
    const { text = 'no such problem', reasons = [] } =
      report?.problems?.find(({ code }) => code === 'cannot_reach_leader') ?? {}
    if (!pattern.test(text) || (reason && !reasons.includes(reason))) throw new Error(`${text} (${reasons.join()})`)
    return text
  })
}
