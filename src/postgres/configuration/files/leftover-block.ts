import { readFile, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { readText, replaceFile } from '../../files.ts'

/** This file in the data directory names the access file into which release 5.1 has put its rules that reject clients. */
const MARKER_FILE = 'matriarch.gate'
const BLOCK = /^# BEGIN Matriarch: no clients until the synchronous standbys have the WAL\.[^]*?^# END Matriarch\n/m
/** The user's file need not be UTF-8, and every byte of it has to stay. */
const BYTE_ENCODING = 'latin1'

/**
 * Removes the rules by which release 5.1 kept clients out of a new primary. They are left by an agent that was upgraded while
 * they were in force, and come along with a copy or rewind from such a primary.
 * @returns whether a running server must reload
 */
export async function removeLegacyHbaBlock(dataDir: string, hbaPath: string): Promise<boolean> {
  const markedPath = await readText(join(dataDir, MARKER_FILE))
  let isChanged = markedPath !== null
  for (const path of new Set([markedPath ?? hbaPath, hbaPath])) {
    const text = await readFile(path, BYTE_ENCODING).catch(() => '')
    if (!BLOCK.test(text)) continue
    await replaceFile(path, Buffer.from(text.replace(BLOCK, ''), BYTE_ENCODING), (await stat(path)).mode & 0o777)
    isChanged = true
  }
  if (markedPath !== null) await rm(join(dataDir, MARKER_FILE))
  return isChanged
}
