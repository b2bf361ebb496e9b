/* The agent rewrites postgresql.conf and the access files, but a DBA may have edited them. These functions find such edits. */
import { ENFORCED_PARAMETERS } from '../../../config/enforced-parameters.ts'
import { isRecoverySetting } from '../../core/recovery-names.ts'
import { HEADER, settingsIn } from '../files/layout.ts'
import { STANDBY_SLOTS } from '../wanted/wanted-parameters.ts'

const FOR_HA = [...ENFORCED_PARAMETERS, STANDBY_SLOTS, 'hot_standby_feedback', 'sync_replication_slots']
const FOR_SYNC_MODE = ['synchronous_standby_names', 'synchronous_commit', 'restart_after_crash']

/**
 * The settings on which HA depends, as far as an edit of postgresql.conf has changed them. These are the recovery settings, the slot settings and
 * the enforced parameters, and in a synchronous mode also those that decide when a commit is acknowledged or visible.
 */
export function editedHaSettings(written: string, present: string | null, isSyncMode: boolean): readonly string[] {
  const [before, after] = [settingsIn(written), settingsIn(present)]
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter((name) => before.get(name) !== after.get(name))
    .filter((name) => isRecoverySetting(name) || FOR_HA.includes(name) || (isSyncMode && FOR_SYNC_MODE.includes(name)))
}

/**
 * Finds the settings that another program has added to a postgresql.conf of Patroni or of an earlier agent. Both write quoted values sorted by
 * name, followed only by the access files and the recovery settings. A line that breaks this pattern counts as added.
 */
export function addedSettings(text: string | null): ReadonlyMap<string, string> {
  if (!text?.startsWith(HEADER)) return new Map()
  let last = ''
  const added = text.split('\n').filter((line) => {
    const name = /^([\w.]+) = '.*'$/.exec(line)?.[1]
    if (name === undefined) return !line.startsWith('include')
    const isAtEnd = isRecoverySetting(name) || (/^(hba|ident|hosts)_file$/.test(name) && name < last)
    if (name < last && !isAtEnd) return true
    // `~` sorts after every name, so any later ordinary setting counts as added.
    last = isAtEnd ? '~' : name
    return false
  })
  return settingsIn(added.join('\n'))
}

/** The lines of an access file, without comments and spacing. */
export function rulesIn(text: string): readonly string[] {
  const words = (line: string): readonly string[] => line.match(/#.*|(?:"[^"]*"|[^\s#])+/g) ?? []
  const rule = (line: string): string =>
    words(line)
      .filter((word) => !word.startsWith('#'))
      .join(' ')
  return text.split('\n').map(rule).filter(Boolean)
}

/** The order counts, because the first matching rule wins. */
export function haveSameRules(one: string, other: string): boolean {
  return rulesIn(one).join('\n') === rulesIn(other).join('\n')
}
