import { gzipSync } from 'node:zlib'

const BLOCK = 512

/**
 * Builds a .tar.gz in the ustar format. The small tar library nanotar cuts a path at 100 bytes, which long names of a cluster and a pod exceed.
 * @param files by path, with directories of up to 155 bytes and a name of up to 100
 */
export function tarGz(files: ReadonlyMap<string, string>, nowMs: number): Buffer {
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
