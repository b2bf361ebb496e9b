/** A member's answer to `GET /backups`, as the commands read it. Its texts are safe to show. */
import * as v from 'valibot'
import { parseWorkProgress } from '../../cluster/reports/work-progress.ts'
import * as s from '../../cluster/text/schema.ts'
import { RecoveryWindow } from '../../cluster/wal/recovery-window.ts'

const textOf = (max: number): s.Schema<string> => s.or(s.line(max, s.anyText), '')

export type ListedBackup = s.Output<typeof ListedBackup>
export const ListedBackup = s.lazy(() => {
  const text = textOf(300)
  return s.snakeCase({
    label: text,
    type: text,
    finishedAt: text,
    size: s.orNull(s.number),
    storedSize: s.orNull(s.number),
    timeline: text,
    hasErrors: s.flag,
    /** It is false if the backup cannot be restored now, whatever its test found. */
    isRestorable: s.or(s.boolean, true),
    /** `problem` is `null` if the test has passed. */
    test: s.orNull(s.object({ at: text, problem: s.or(v.nullable(text), '') })),
    series: s.orNull(s.object({ version: text })),
  })
})

export type BackupReport = s.Output<typeof BackupReport>
export const BackupReport = s.lazy(() => {
  const text = textOf(300)
  return s.snakeCase({
    tool: text,
    stanza: text,
    /** It is `null` until the repository has been read. */
    askedAt: s.or(v.nullable(text), ''),
    running: s.orNull(s.object({ work: text, since: text, progress: s.orNull(s.parsed(s.json, parseWorkProgress)) })),
    requested: s.orNull(s.object({ state: text, reason: textOf(500) })),
    failure: s.orNull(s.object({ work: text, at: text, reason: text })),
    due: s.orNull(s.snakeCase({ type: text, at: text, isDue: s.flag })),
    archiving: s.orNull(s.snakeCase({ state: text, lastArchivedAt: text })),
    recoveryWindow: s.orNull(RecoveryWindow),
    backups: s.listOf(ListedBackup),
    earlierBackups: s.listOf(ListedBackup),
  })
})
