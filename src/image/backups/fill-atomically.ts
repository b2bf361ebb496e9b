import { mkdir, rename, rm, rmdir } from 'node:fs/promises'
import { resolve } from 'node:path'

/**
 * Fills an empty or missing data directory through a sibling folder and a rename. Otherwise an interruption would leave a partial restore, which
 * the next agent would not touch and on which it would wait for ever. A link or a mount point cannot be replaced, so it is filled directly.
 * @returns why `fill` has failed, or `null` on success
 */
export async function fillAtomically(
  dataDir: string,
  fill: (folder: string) => Promise<string | null>,
): Promise<string | null> {
  const target = resolve(dataDir)
  const isReplaceable = await rmdir(target).then(
    () => true,
    ({ code }: NodeJS.ErrnoException) => code === 'ENOENT',
  )
  if (!isReplaceable) return fill(target)
  await mkdir(target, { recursive: true, mode: 0o700 })
  const folder = `${target}.fetching`
  await rm(folder, { recursive: true, force: true })
  await mkdir(folder, { mode: 0o700 })
  try {
    const failure = await fill(folder)
    if (failure === null) await rename(folder, target)
    return failure
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}
