/*
 * A promotion must not reuse a timeline ID that a lost member has already used. PostgreSQL takes the first ID without a history file, so the agent
 * skips ("passes over") an ID by writing a placeholder history file, which has only the comment `PLACEHOLDER_HISTORY`.
 */
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { MAX_SKIPPED_TIMELINES, PLACEHOLDER_HISTORY, type Timeline, timelineHex } from '../../cluster/wal/timeline.ts'
import { historyFiles, walFolder } from '../../pg-tools/history-files.ts'
import { dataDirectoryModes, exists, replaceFile, syncDirectory } from '../files.ts'

/**
 * Makes the next promotion of a server on timeline `own` choose the timeline ID `target`, by writing a placeholder history file for each ID between
 * the two.
 * @returns a function `undo` that removes those files if the promotion does not happen, or the reason why that ID cannot be chosen
 */
export async function skipTimelines(
  dataDir: string,
  own: Timeline,
  target: Timeline,
): Promise<{ readonly undo: () => Promise<void> } | { readonly refusal: string }> {
  if (target <= own) return { refusal: `it is on timeline ${own} and cannot begin timeline ${target}` }
  if (target - own > MAX_SKIPPED_TIMELINES) return { refusal: `timeline ${target} is too far from its own, ${own}` }
  const directory = walFolder(dataDir)
  const written: string[] = []
  for (let number = own + 1; number < target; number++) {
    const path = join(directory, `${timelineHex(number as Timeline)}.history`)
    if (await exists(path)) continue
    await replaceFile(path, PLACEHOLDER_HISTORY, (await dataDirectoryModes(dataDir)).file)
    written.push(path)
  }
  if (written.length > 0) await syncDirectory(directory)
  return {
    async undo() {
      for (const path of written.toReversed()) await rm(path, { force: true })
    },
  }
}

/** The placeholder history files in `pg_wal`, which mark a timeline ID as skipped. */
export async function placeholderHistoryFiles(wal: string): Promise<readonly string[]> {
  const names = await historyFiles(wal)
  const texts = await Promise.all(names.map((name) => readFile(join(wal, name), 'utf8').catch(() => '')))
  return names.filter((_, i) => texts[i] === PLACEHOLDER_HISTORY)
}

/**
 * Removes the history files that a promotion which never happened has left above the last real timeline. A standby would take the highest
 * one for its target timeline, and could not start.
 */
export async function removeTrailingPlaceholders(dataDir: string): Promise<void> {
  const directory = walFolder(dataDir)
  const passed = await placeholderHistoryFiles(directory)
  for (const name of (await historyFiles(directory)).toReversed()) {
    if (!passed.includes(name)) return
    const path = join(directory, name)
    await rm(path, { force: true })
  }
}
