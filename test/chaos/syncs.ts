// Slows or stops the syncs of one host, through a preloaded library that reads its orders from the member's folder.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Member } from '../harness/member.ts'
import { asUser, serverUser } from '../harness/server-user.ts'
import { command } from '../harness/shell.ts'

export async function buildSyncLibrary(library: string, memberFolder: string): Promise<void> {
  const source = join(process.cwd(), 'test/chaos/syncs.c')
  await command(['cc', '-shared', '-fPIC', `-DFOLDER=${JSON.stringify(memberFolder)}`, '-o', library, source])
}

/** Delays every sync on the host. @returns a function that ends the fault */
export function delaySyncs(member: Member, ms: number): () => void {
  return order(join(member.folder, 'sync-delay'), String(Math.round(ms)))
}

/**
 * Makes each program stop itself with SIGSTOP before it syncs a file whose path contains `part`.
 * @returns a function that ends the fault
 */
export function stopBeforeSync(member: Member, programs: readonly string[], part: string): () => void {
  return order(join(member.folder, 'sync-stop'), `${programs.join(',')} ${part}`)
}

function order(file: string, text: string): () => void {
  asUser(serverUser(), () => writeFileSync(file, text))
  return () => rmSync(file, { force: true })
}
