// Stores the list of a repository's writers (`WriterFiles`) with either tool.

import { join } from 'node:path'
import { writeFile } from '../../files/write.ts'
import { PUSH_NOW } from '../../pg-tools/archive-trial.ts'
import { withSocketFolder } from '../../pg-tools/copy.ts'
import { runTool } from '../../pg-tools/tool.ts'
import { PGBACKREST_QUIET, REPOSITORY_QUERY_LIMIT_MS, type WriterFiles } from './port.ts'

const FILE_PREFIX = 'matriarch-writer-'
const IDS = new RegExp(`(?<=${FILE_PREFIX})[-0-9a-f]{36}`, 'g')
/**
 * A shell script that lists pgBackRest's entries. The archive has a folder for each major version. Each is listed by
 * itself, because a recursive listing would include every WAL segment.
 */
const LIST_VERSIONS = `set -e; all=$("$@" repo-ls "$0"); for one in $all; do case $one in [0-9]*-*) "$@" --filter=^${FILE_PREFIX} repo-ls "$0/$one";; esac; done`

function writerFiles(listCommand: readonly string[], add: WriterFiles['add']): WriterFiles {
  return {
    listCommand,
    async list(signal) {
      const outcome = await runTool(listCommand, { limitMs: REPOSITORY_QUERY_LIMIT_MS, signal })
      return outcome.kind === 'failed' ? outcome.reason : (outcome.output.match(IDS) ?? [])
    },
    add,
  }
}

/**
 * Writes each entry with `archive-push`, which stores a file of any name beside the history files. Newer versions of pgBackRest have no other command
 * that writes a file into the repository.
 */
export function pgBackRestWriters(command: readonly string[], stanza: string): WriterFiles {
  const argv = [...command, `--stanza=${stanza}`, ...PGBACKREST_QUIET]
  return writerFiles(['sh', '-c', LIST_VERSIONS, `archive/${stanza}`, ...argv], (id, signal) =>
    withSocketFolder(async (folder) => {
      await writeFile(join(folder, FILE_PREFIX + id), `${id}\n`)
      return runTool([...argv, ...PUSH_NOW, join(folder, FILE_PREFIX + id)], {
        limitMs: REPOSITORY_QUERY_LIMIT_MS,
        signal,
      })
    }),
  )
}

export function walGWriters(command: readonly string[]): WriterFiles {
  const put = [...command, 'st', 'put', '--force', '--no-compress', '--no-encrypt', '--read-stdin']
  return writerFiles([...command, 'st', 'ls'], (id, signal) =>
    runTool([...put, FILE_PREFIX + id], { limitMs: REPOSITORY_QUERY_LIMIT_MS, signal, input: `${id}\n` }),
  )
}
