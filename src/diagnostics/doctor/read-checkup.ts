import { parseProblems } from '../../cluster/reports/member-problem.ts'
import type { Json } from '../../cluster/text/json.ts'
import type { Checkup, ServerCheckup } from '../../ports/checkup.ts'
import { Fields } from '../status/reading/fields.ts'
import { readLatentFaults } from './latent-faults.ts'

/**
 * Parses a member's checkup, the facts about its server from which `matriarchctl doctor` works. Returns `null` if the document is no checkup, because
 * Patroni and older releases answer an unknown path with their status.
 */
export function readCheckup(document: Json | undefined): Checkup | null {
  const all = new Fields(document).in('checkup')
  const server = all.text('server') ?? readServer(all.in('server'))
  if (server === null) return null
  const repository = all.in('repository')
  return {
    server,
    memory_bytes: all.number('memory_bytes'),
    is_fenced: all.flag('is_fenced'),
    is_standby_cluster: all.flag('is_standby_cluster'),
    repository: all.has('repository')
      ? {
          backups: repository.number('backups') ?? 0,
          problem: repository.text('problem'),
          lacks_stanza: repository.flag('lacks_stanza'),
        }
      : null,
    latent_faults: readLatentFaults(all),
    rewind_refusal: all.text('rewind_refusal'),
    local_commit_sources: all.texts('local_commit_sources'),
    problems: parseProblems(all.json('problems')),
  }
}

function readServer(server: Fields): ServerCheckup | null {
  const version = server.text('version')
  if (version === null) return null
  const settings = server.in('settings')
  const names = Object.keys(settings.whole).filter((name) => /^\w{1,63}$/.test(name))
  return {
    version,
    settings: Object.fromEntries(names.map((name) => [name, settings.text(name) ?? ''])),
    archives_wal: server.flag('archives_wal'),
    missing_libraries: server.texts('missing_libraries'),
    unlisted_plugins: server.texts('unlisted_plugins'),
    changed_collations: server.texts('changed_collations'),
    unlogged_tables: server.texts('unlogged_tables'),
    physical_slots: server.texts('physical_slots'),
    unchecked: server.texts('unchecked'),
  }
}
