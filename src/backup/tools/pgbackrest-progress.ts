import type { Amount } from '../../cluster/reports/work-progress.ts'

/** Matches a line such as `P01 DETAIL: backup file /data/base/5/1255 (bundle 1/0, 760KB, 3.41%) checksum …`. */
const FILE_LINE = /DETAIL: .*[ (](\d+(?:\.\d+)?)(B|KB|MB|GB|TB), (\d+(?:\.\d+)?)%\)/
const UNITS = ['B', 'KB', 'MB', 'GB', 'TB']
/** The percentage is printed with two decimals, so below this value it is too coarse to compute a total. */
const PERCENT_MIN = 0.2

/** Sums up the files in the log of a backup at level `detail`. */
export function backupLogReader(onAmount: (amount: Amount) => void): (line: string) => void {
  let bytes = 0
  return (line) => {
    const [, size, unit = '', percent] = FILE_LINE.exec(line) ?? []
    if (size === undefined) return
    bytes += Math.round(Number(size) * 1024 ** UNITS.indexOf(unit))
    const totalBytes = Number(percent) < PERCENT_MIN ? null : Math.round((bytes * 100) / Number(percent))
    onAmount({ doneBytes: bytes, totalBytes })
  }
}
