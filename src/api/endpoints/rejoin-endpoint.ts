import { realpath, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { programRefusal } from '../access/refusals.ts'
import { parseBody } from '../body.ts'
import { type Handler, withRequestBudget } from '../call.ts'
import { errorPage, json, text } from '../response.ts'

/** The limit is long, because the check measures the size of the whole data directory. */
const LIMIT_MS = 240_000

/** `POST /rejoin-check` lists what would keep this member from copying a partner site of another major version. It changes nothing. */
export const checkRejoin: Handler = async (request, call) => {
  const body = parseBody(request.body, 'required')
  if (body.kind === 'bad') return errorPage(body.status)
  const { major, bin_dir: binDir = null, bytes } = body.object
  const isMajor = typeof major === 'number' && Number.isSafeInteger(major) && major > 0
  if (!isMajor || typeof bytes !== 'number' || (binDir !== null && typeof binDir !== 'string'))
    return text(400, 'expected {"major": 17, "bytes": 1000000}, and optionally "bin_dir"')
  const { obstaclesToRejoin } = call.control
  if (!obstaclesToRejoin) return text(503, 'this agent takes no part in upgrades')
  const checkedDir = binDir === null || (await call.caller.mayRunPrograms()) ? binDir : await installedDir(binDir)
  if (checkedDir === undefined)
    return programRefusal(`bin_dir ${binDir}, which is missing or writable by other users,`, call.caller.address)
  const copy = { major, binDir: checkedDir, bytes }
  return json(200, {
    obstacles: await withRequestBudget(call, LIMIT_MS, ({ signal }) => obstaclesToRejoin(copy, signal)),
  })
}

/** The check runs the programs in `bin_dir`. Returns its real path if only root and the agent's user can put one there. */
async function installedDir(path: string): Promise<string | undefined> {
  const real = await realpath(path).catch(() => undefined)
  for (let folder = real; folder !== undefined && folder !== '/'; folder = dirname(folder)) {
    const found = await stat(folder).catch(() => null)
    if (!found || ![0, process.geteuid?.()].includes(found.uid) || (found.mode & 0o022) !== 0) return undefined
  }
  return real
}
