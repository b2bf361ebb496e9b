import { type Lsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { parseEndOfWal, recordEnd, type WalRecord } from '../../pg-tools/wal-record.ts'
import type { LocalPosition } from '../../ports/postgres-recovery.ts'
import type { Context } from '../context.ts'
import { walSizes } from '../control-data.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { readWal } from '../wal/waldump.ts'

/**
 * Returns the LSN at which the shutdown checkpoint record ends, which shows whether a cleanly stopped server has WAL past the leader's fork point. It
 * is 0 if the record is unreadable, or something was written after it.
 */
export async function shutdownCheckpointEnd(
  { commands, log }: Pick<Context, 'commands' | 'log'>,
  dataDirectory: Pick<LocalDataDirectory, 'path' | 'controlData'>,
  { timeline, lsn }: Pick<LocalPosition, 'timeline' | 'lsn'>,
  signal: AbortSignal,
): Promise<Lsn> {
  const records: WalRecord[] = []
  const query = { from: lsn, limit: 2, onRecord: (record: WalRecord) => records.push(record) }
  const { stderr } = await readWal(commands, { dataDir: dataDirectory.path, timeline }, query, signal)
  const control = await dataDirectory.controlData(signal)
  const [record, next] = records
  const isLast = !next && parseEndOfWal(stderr)?.lastValid === lsn && stderr.includes('invalid record length')
  if (control && record?.lsn === lsn && isLast) return recordEnd(record, walSizes(control))
  log.error(
    `Failed to find the end of the shutdown checkpoint: ${[...records.map((one) => one.description), stderr].join('\n')}`,
  )
  return ZERO_LSN
}
