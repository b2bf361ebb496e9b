import { backupTool } from '../../backup/tools/choose.ts'
import { COPY_MARK } from '../../pg-tools/copy-mark.ts'
import type { Places } from '../container.ts'
import type { Archive } from './location.ts'

const quoted = (word: string): string => `'${word.replaceAll("'", `'"'"'`)}'`

/**
 * Wraps the archive's commands in a guard script. If the data are marked as a copy of another cluster, archiving fails until the repository lists
 * that copy as a writer (src/backup/core/writers.ts); PostgreSQL keeps the WAL meanwhile. Until then the copy does not restore from the archive
 * either, because another cluster may have archived different WAL there under the copy's timeline ID.
 */
export function withArchiveGuard(archive: Archive, scope: string, { data, run }: Places): Archive {
  const [path, cacheFile] = [`${run}/archive-guard`, `${run}/archive-admitted`]
  // Once the repository lists the copy as a writer, the script caches that answer together with the major version, because WAL-G has a separate
  // archive for each version. The script fails if the data directory is empty: the agent may have kept WAL outside that directory, and the script
  // could not tell to which cluster that WAL belongs.
  const text = `if [ ! -e ${data}/${COPY_MARK} ]; then [ -e ${data}/global/pg_control ]; exit; fi
read -r id rest < ${data}/${COPY_MARK}
read -r major < ${data}/PG_VERSION
read -r known < ${cacheFile}
[ "$known" != "$id $major" ] || exit 0
writers=$(${backupTool(archive, scope).writers.listCommand.map(quoted).join(' ')}) || exit 1
case $writers in *"\${id:-none}"*) echo "$id $major" > ${cacheFile}; exit 0 ;; esac
echo 'ERROR: this cluster is a copy, and the repository does not list it as a writer' >&2
exit 1
`
  return {
    ...archive,
    // The cache is emptied, because a new container may have another repository.
    files: [...archive.files, { path, text }, { path: cacheFile, text: '' }],
    archiveCommand: `sh ${path} && ${archive.archiveCommand}`,
    restoreCommand: `sh ${path} && ${archive.restoreCommand}`,
  }
}
