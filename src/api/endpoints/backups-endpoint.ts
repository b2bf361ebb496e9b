import type { BackupWork } from '../../ports/backups.ts'
import { withBody } from '../body.ts'
import { forCaller, type Handler, withDetachedBudget, withRequestBudget } from '../call.ts'
import { json, text } from '../response.ts'

const WORK: readonly string[] = ['full', 'incremental', 'test'] satisfies BackupWork[]
/** The limit is long, because uploading the pending WAL files to a remote archive takes time. */
const ARCHIVE_LIMIT_MS = 60_000
const REPORT_LIMIT_MS = 5000
const NONE = 'the dynamic configuration of this cluster has no section backup'

/** `GET /backups` reports which backups the repository has, which backup work is due, and how the last attempt went. */
export const backups: Handler = async (_request, call) => {
  const { backups } = call.control
  const report = backups ? await withRequestBudget(call, REPORT_LIMIT_MS, (budget) => backups.report(budget)) : null
  return report ? json(200, await forCaller(call, report)) : text(404, NONE)
}

/** `POST /backups` begins a backup or a restore test, or waits until all WAL written so far is in the archive. */
export const beginBackup = withBody('required', async (body, call) => {
  const { work } = body
  const { backups } = call.control
  if (!backups) return text(404, NONE)
  if (work === 'archive') {
    const answer = await withDetachedBudget(call, ARCHIVE_LIMIT_MS, (budget) => backups.archive(budget))
    return text(answer.ok ? 200 : 503, answer.text)
  }
  if (typeof work !== 'string' || !WORK.includes(work)) return text(400, `work: expected ${WORK.join(', ')} or archive`)
  const answer = backups.begin(work as BackupWork)
  return text(answer.ok ? 202 : 503, answer.text)
})
