import { MAPPING } from '../../cluster/settings/setting.ts'
import { invalidSettings, invalidSettingText, LAST_GOOD } from '../../cluster/settings/setting-table.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { parseReal } from '../../cluster/text/values.ts'
import { withoutKeys } from '../document-path.ts'
import { LOCAL_ONLY } from '../dynamic-keys.ts'
import { type Finding, Section } from '../sections/section.ts'
import { postgresqlConfig } from '../sections/section-postgresql.ts'
import { misplacedKeys } from './misplaced-keys.ts'
import { slotFindings } from './slot-findings.ts'

/** Parsers for the keys that may be in the dynamic configuration as well as in a member's file. The table of dynamic settings has none for them. */
const SHARED_WITH_FILE = [
  ['postgresql.parameters', { ...MAPPING, instead: LAST_GOOD }],
  ['postgresql.pg_ctl_timeout', { parse: parseReal, expected: 'a number of seconds' }],
] as const

/**
 * Finds the values of a dynamic document that are unusable (`error`) or have no effect (`warning`), with their paths in that document. It
 * checks `bootstrap.dcs`, the changes that `edit-config` and the REST server get, and the content of the DCS alike.
 */
export function dynamicFindings(document: JsonObject): Finding[] {
  const wrong = invalidSettings(document, SHARED_WITH_FILE).map(
    (one): Finding => ({ severity: 'error', path: one.path, message: invalidSettingText(one) }),
  )
  return [...wrong, ...misplacedKeys(document), ...slotFindings(document), ...sectionFindings(document['postgresql'])]
}

/** Returns the findings in the section `postgresql` of a dynamic document, except those about keys that only the local file can have. */
function sectionFindings(section: Json | undefined): Finding[] {
  if (!isObject(section)) return []
  const findings: Finding[] = []
  postgresqlConfig(new Section(withoutKeys(section, LOCAL_ONLY), ['postgresql'], findings), { cwd: '/', home: '/' })
  return findings.filter(({ severity, path }) => severity !== 'fatal' && path.join('.') !== 'postgresql.parameters')
}
