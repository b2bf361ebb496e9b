import type { JsonObject } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import { at } from './document-path.ts'
import { FIXME } from './generated.ts'

/** The placeholders that the examples and `--generate-config` write. */
export const PLACEHOLDER = new RegExp(`^(change-me(-\\d+)?|${FIXME})$`)
/** The manual and the examples print these, or did so in an earlier release. */
const PRINTED = ['secret', 'a long random text', '...', '0123', '83']
/** Spilo's defaults for the superuser, the replication user and the admin role. */
const SPILO_DEFAULTS = ['zalando', 'standby', 'cola']

/** The passwords that a cluster defines itself. Those of an external DCS belong to that DCS. */
const OWN_PASSWORDS = [
  'postgresql.authentication.superuser.password',
  'postgresql.authentication.replication.password',
  'postgresql.authentication.rewind.password',
  'restapi.authentication.password',
  'restapi.auth',
  'restapi.routers.password',
  'raft.password',
]

/** Whether any reader of the manual or the examples knows this password. No new cluster is created with one. */
export function isPublishedPassword(password: string): boolean {
  return PLACEHOLDER.test(password) || [...PRINTED, ...SPILO_DEFAULTS].includes(password)
}

/** The keys of a member's configuration that hold a published password. */
export function publishedPasswordKeys(document: JsonObject): readonly string[] {
  return OWN_PASSWORDS.filter((key) => {
    const text = textForm(at(document, key.split('.')) ?? '')
    return isPublishedPassword(key === 'restapi.auth' ? text.replace(/^[^:]*:/, '') : text)
  })
}
