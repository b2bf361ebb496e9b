import { writeFile } from 'node:fs/promises'
import { tarGz } from './archive.ts'

/** All texts are already redacted, so nothing reaches the disk with a secret in it. */
export interface Bundle {
  readonly cluster: string
  /** The program and its version. */
  readonly author: string
  readonly nowMs: number
  /** What could not be read, and why. Both the bundle's `README.txt` and the command's output list these. */
  readonly gaps: readonly string[]
  readonly files: readonly (readonly [path: string, text: string])[]
}

/**
 * Writes a support bundle that only this user can read. It replaces no file.
 * @param file if this is `undefined`, the file is `CLUSTER-report-TIME.tar.gz`
 * @returns the lines to show to the user
 */
export async function writeBundle(bundle: Bundle, file: string | undefined): Promise<readonly string[]> {
  const { cluster, author, nowMs, gaps } = bundle
  const moment = `${new Date(nowMs).toISOString().slice(0, 19)}Z`
  const missing = gaps.map((gap) => `Not included: ${gap}`)
  const about = [`The cluster ${cluster} at ${moment}, by ${author}.`, ...missing]
  const files = [['README.txt', `${about.join('\n')}\n`] as const, ...bundle.files]
  const folder = `${pathPart(cluster)}-report`
  const path = file ?? `${folder}-${moment.replace(/\D/g, '')}.tar.gz`
  const archive = tarGz(new Map(files.map(([name, text]) => [`${folder}/${name}`, text])), nowMs)
  // Only the owner may read the bundle, because its logs can quote table data. An existing file is never overwritten.
  await writeFile(path, archive, { flag: 'wx', mode: 0o600 })
  return [
    ...missing,
    `${path} has ${files.length} files. Secrets are removed, but logs can quote SQL and data: read them before you send it`,
  ]
}

/** Turns a name that a user has chosen, such as a member's, into one part of a path, which cannot lead out of the bundle's folder. */
export function pathPart(name: string): string {
  return name.replace(/[^-\w.]|^\./g, '_').slice(0, 63)
}
