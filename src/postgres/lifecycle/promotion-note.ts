import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { writeFile } from '../../files/write.ts'
import { readText } from '../files.ts'
import { identityText, type ProcessIdentity } from '../processes/process-table.ts'

/**
 * Records for the next agent that the server was told to promote. PostgreSQL does not show a promotion that is under way, and it cannot be taken
 * back. The marker applies to this one postmaster only, so it need not survive a power loss and may be left behind.
 */
export async function writePromotionMarker(dataDir: string, postmaster: ProcessIdentity, mode: number): Promise<void> {
  await writeFile(markerIn(dataDir), `${identityText(postmaster)}\n`, { mode })
}

export async function removePromotionMarker(dataDir: string): Promise<void> {
  await rm(markerIn(dataDir), { force: true })
}

export async function wasToldToPromote(dataDir: string, postmaster: ProcessIdentity): Promise<boolean> {
  return (await readText(markerIn(dataDir))) === `${identityText(postmaster)}\n`
}

function markerIn(dataDir: string): string {
  return join(dataDir, 'matriarch.promotion')
}
