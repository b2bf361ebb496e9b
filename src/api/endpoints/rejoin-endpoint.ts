import { realpath, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import * as v from 'valibot'
import * as s from '../../cluster/text/schema.ts'
import { programRefusal } from '../access/members.ts'
import { withBody } from '../body.ts'
import { withRequestBudget } from '../call.ts'
import { json, text } from '../response.ts'

/** The limit is long, because the check measures the size of the whole data directory. */
const LIMIT_MS = 240_000

const RejoinRequest = s.lazy(() =>
  s.snakeCase({ major: s.positiveCount, bytes: s.number, binDir: v.nullish(s.text, null) }),
)

/** `POST /rejoin-check` lists what would keep this member from copying a partner site of another major version. It changes nothing. */
export const checkRejoin = withBody('required', async (body, call) => {
  const copy = s.read(RejoinRequest, body)
  if (!copy) return text(400, 'expected {"major": 17, "bytes": 1000000}, and optionally "bin_dir"')
  const { binDir } = copy
  const { obstaclesToRejoin } = call.control
  if (!obstaclesToRejoin) return text(503, 'this agent takes no part in upgrades')
  const checkedDir = binDir === null || (await call.caller.mayRunPrograms()) ? binDir : await installedDir(binDir)
  if (checkedDir === undefined)
    return programRefusal(`bin_dir ${binDir}, which is missing or writable by other users,`, call.caller.address)
  const checked = { ...copy, binDir: checkedDir }
  return json(200, {
    obstacles: await withRequestBudget(call, LIMIT_MS, ({ signal }) => obstaclesToRejoin(checked, signal)),
  })
})

/** The check runs the programs in `bin_dir`. Returns its real path if only root and the agent's user can put one there. */
async function installedDir(path: string): Promise<string | undefined> {
  const real = await realpath(path).catch(() => undefined)
  for (let folder = real; folder !== undefined && folder !== '/'; folder = dirname(folder)) {
    const found = await stat(folder).catch(() => null)
    if (!found || ![0, process.geteuid?.()].includes(found.uid) || (found.mode & 0o022) !== 0) return undefined
  }
  return real
}
