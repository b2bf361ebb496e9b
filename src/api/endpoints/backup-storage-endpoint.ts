import type { JsonObject } from '../../cluster/text/json.ts'
import { withBody } from '../body.ts'
import { type Handler, withRequestBudget } from '../call.ts'
import { type ApiResponse, json, text } from '../response.ts'

const STATE_LIMIT_MS = 8000
const STEP_LIMIT_MS = 240_000
const NONE = 'this agent configures no backup tool'

function answer(found: JsonObject | string = NONE): ApiResponse {
  return typeof found === 'string' ? text(409, found) : json(200, found)
}

/**
 * `GET /backup-storage` shows what `matriarchctl backups --setup` has installed on this member. With `id`, it returns the whole setup, so that a
 * new member can copy it.
 */
export const backupStorage: Handler = async ({ query }, call) => {
  const storage = call.control.backups?.storage
  const id = query.get('id')
  if (id !== undefined) return answer(storage?.share(id, call.access === 'guarded'))
  return answer(storage && (await withRequestBudget(call, STATE_LIMIT_MS, ({ signal }) => storage.state(signal))))
}

/** `POST /backup-storage` runs one step of the check that `backups --setup` makes on each member. */
export const tryBackupStorage = withBody('required', async (body, call) => {
  const storage = call.control.backups?.storage
  const isGuarded = call.access === 'guarded'
  return answer(
    storage &&
      (await withRequestBudget(call, STEP_LIMIT_MS, ({ signal }) => storage.runSetupStep(body, isGuarded, signal))),
  )
})
