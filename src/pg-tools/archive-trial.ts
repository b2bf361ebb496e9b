/**
 * Finds out from pgBackRest or WAL-G why its repository takes no WAL, for servers where the output of `archive_command` cannot be read.
 *
 * The trial never pushes WAL, because it would write the same temporary file as PostgreSQL's archiver. It writes and deletes a file that no
 * tool mistakes for WAL. None of its commands takes a lock.
 */

import { join } from 'node:path'
import { writeFile } from '../files/write.ts'
import { withSocketFolder } from './copy.ts'
import { ARCHIVE_GUARD } from './copy-mark.ts'
import { runTool, type ToolOutcome } from './tool.ts'

const STEP_MS = 60_000
/** The content of the test file. An empty file would fit even on a full disk. */
const CONTENT = 'x'.repeat(64 * 1024)
const OPTIONS = ['--log-level-console=off', '--log-level-stderr=error', '--io-timeout=5']
/** `PROGRAM` and `OPTION` match the only program and options of a pgBackRest command that the trial repeats. */
const PROGRAM = /^(?:\/[\w./+@-]*\/)?pgbackrest$/
const OPTION = /^--(?:stanza=[\w.-]+|config(?:-path|-include-path)?=\/[\w./+@=-]+)$/
/**
 * Matches the calls of WAL-G that Matriarch's manual and container image use. The trial keeps all options and variables of the command, because
 * they may name another storage.
 */
const WAL_G =
  /^((?:envdir (["']?)\/[\w./+@-]+\2 )?(?:\/[\w./+@-]*\/)?wal-g(?: --config[= ]\/[\w./+@-]+)?) wal-push (["']?)%p\3$/
/** An invalid option or command (pgBackRest's errors 031 and 048) is the trial's fault, and says nothing about the archive. */
const USAGE_ERROR = /\[0(?:31|48)\]|unknown (?:command|flag)|--help/
const NO_SUCH_COMMAND = '[048]'
/** Makes pgBackRest archive a file that PostgreSQL has not marked as ready. */
export const PUSH_NOW = ['--no-archive-async', '--reset-archive-push-queue-max', 'archive-push'] as const

interface PgBackRestCall {
  readonly words: readonly string[]
  readonly stanza: string
}

/** @returns `null` if the command is more than a plain call of pgBackRest, because a trial might then reach another repository */
export function pgBackRestCall(archiveCommand: string): PgBackRestCall | null {
  const [program = '', ...rest] = archiveCommand.trim().split(/\s+/)
  const options = rest.filter((word) => OPTION.test(word))
  const stanza = options.find((word) => word.startsWith('--stanza='))?.slice('--stanza='.length)
  const isPush = /^archive-push (["']?)%p\1$/.test(rest.filter((word) => !OPTION.test(word)).join(' '))
  return PROGRAM.test(program) && isPush && stanza ? { words: [program, ...options], stanza } : null
}

/** @returns the words before `wal-push`, or `null` if the command is more than a plain call of WAL-G */
export function walGCall(archiveCommand: string): readonly string[] | null {
  const [, words] = WAL_G.exec(archiveCommand.trim().replace(/\s+/g, ' ')) ?? []
  return words?.replace(/["']/g, '').split(' ') ?? null
}

/**
 * Tries a write to the repository that `archiveCommand` names. `file` is the file that PostgreSQL fails to archive.
 * @returns the tool's error, or `null` if the trial shows none or the command is not a plain call of either tool
 */
export async function tryArchive(
  archiveCommand: string,
  { file, member }: { readonly file: string; readonly member: string },
  signal: AbortSignal,
): Promise<string | null> {
  // In the container image, the command may begin with a script that keeps a copied cluster from archiving. Its refusal is then the error.
  const guard = ARCHIVE_GUARD.exec(archiveCommand)?.[1]
  const guardOutcome = guard === undefined ? null : await runTool(['sh', guard], { limitMs: STEP_MS, signal })
  if (guardOutcome?.kind === 'failed') return signal.aborted ? null : guardOutcome.reason
  const command = archiveCommand.replace(ARCHIVE_GUARD, '')
  const failure = (what: string, reason: string): string | null =>
    USAGE_ERROR.test(reason) || signal.aborted ? null : `in a test ${what}: ${reason}`
  const walG = walGCall(command)
  if (walG !== null) {
    const checked = await runTool([...walG, 'st', 'check', 'write'], { limitMs: STEP_MS, signal })
    return checked.kind === 'failed' ? failure('write', checked.reason) : null
  }
  const call = pgBackRestCall(command)
  if (call === null) return null
  const run = (words: readonly string[], input = ''): Promise<ToolOutcome> =>
    runTool([...call.words, ...OPTIONS, ...words], { limitMs: STEP_MS, signal, input })
  // `archive.info` is read before the test write, so that nothing is written into an empty mount point where the repository is not mounted.
  const info = await run(['repo-get', `archive/${call.stanza}/archive.info`])
  if (info.kind === 'failed') return failure('read', info.reason)
  const [id, version] = [/^db-id=(\d+)$/m, /^db-version="([\d.]+)"$/m].map((line) => line.exec(info.output)?.[1])
  if (!id || !version) return null
  // pgBackRest keeps a WAL segment in a folder that is named after the first 16 digits of the segment's name.
  const folder = /^[0-9A-F]{24}/.test(file) ? `${file.slice(0, 16)}/` : ''
  const [archive, name] = [`archive/${call.stanza}/${version}-${id}`, `trial-${member.replace(/[^\w-]/g, '_')}`]
  const put = await run(['--raw', 'repo-put', `${archive}/${folder}${name}`], CONTENT)
  // pgBackRest 2.60 has no repo-put command, so with that version archive-push writes the test file. archive-push is only the second choice, because
  // it cannot put the file into the folder that would hold the failing WAL segment.
  const lacksPut = put.kind === 'failed' && put.reason.includes(NO_SUCH_COMMAND)
  const written = lacksPut
    ? await withSocketFolder(async (local) => {
        await writeFile(join(local, name), CONTENT)
        return run([...PUSH_NOW, join(local, name)])
      })
    : put
  if (written.kind === 'failed') return failure('write', written.reason)
  await run(['repo-rm', `${archive}/${lacksPut ? '' : folder}${name}`])
  return null
}
