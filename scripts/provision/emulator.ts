// The emulator for arm64 programs. Its package is unpacked, because installing it would register a binfmt handler for the whole machine.
import { renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { debian, unpack } from './apt.ts'
import { cached } from './cache.ts'

const PROGRAM = 'qemu-aarch64-static'

/** @returns the program of qemu-user; fetched on first use */
export function arm64Emulator(): string {
  const folder = cached('qemu-user-bookworm', (making) => {
    const root = join(making, 'root')
    unpack(debian('bookworm'), ['qemu-user-static'], root)
    // The emulators for the other processors take 300 MB.
    renameSync(join(root, 'usr/bin', PROGRAM), join(making, PROGRAM))
    rmSync(root, { recursive: true })
  })
  return join(folder, PROGRAM)
}
