import { writeFile } from 'node:fs/promises'
import { gzipSync } from 'node:zlib'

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

const BLOCK = 512

/**
 * Builds a .tar.gz in the ustar format. The small tar library nanotar cuts a path at 100 bytes, which long names of a cluster and a pod exceed.
 * @param files by path, with directories of up to 155 bytes and a name of up to 100
 */
function tarGz(files: ReadonlyMap<string, string>, nowMs: number): Buffer {
  const blocks = [...files].flatMap(([path, text]) => {
    const content = Buffer.from(text)
    return [header(path, content.length, nowMs), content, Buffer.alloc((BLOCK - (content.length % BLOCK)) % BLOCK)]
  })
  return gzipSync(Buffer.concat([...blocks, Buffer.alloc(2 * BLOCK)]))
}

function header(path: string, size: number, nowMs: number): Buffer {
  const block = Buffer.alloc(BLOCK)
  const octal = (value: number, at: number, digits: number): number =>
    block.write(value.toString(8).padStart(digits, '0'), at)
  const cut = path.lastIndexOf('/')
  block.write(path.slice(cut + 1), 0, 100)
  octal(0o600, 100, 7)
  for (const owner of [108, 116]) octal(0, owner, 7)
  octal(size, 124, 11)
  octal(Math.floor(nowMs / 1000), 136, 11)
  block.write('0', 156)
  block.write('ustar\x0000', 257)
  block.write(path.slice(0, Math.max(0, cut)), 345, 155)
  // The checksum counts its own field as blanks.
  block.fill(' ', 148, 156)
  const sum = block.reduce((total, byte) => total + byte, 0)
  block.write(`${sum.toString(8).padStart(6, '0')}\0`, 148)
  return block
}
