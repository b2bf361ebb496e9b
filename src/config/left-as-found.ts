import { splitHostPort } from '../cluster/text/host-port.ts'
import { isObject, type Json, type JsonObject } from '../cluster/text/json.ts'
import { PLACEHOLDER } from './published-passwords.ts'
import type { Finding } from './sections/section.ts'
import { accessRuleMistake } from './validation/access-rules.ts'
import { lockedOut } from './validation/own-access.ts'

const POSTGRESQL_PORT = '5432'

/**
 * Finds well-formed values that are probably mistakes in a copied, generated or hand-written file: a placeholder, an address without its
 * port, a scope with a slash (which separates keys in the DCS), and pg_hba.conf rules that have a typing error or lock the agent out. No finding
 * shows a value that may be secret.
 */
export function likelyMistakes(document: JsonObject): Finding[] {
  return [
    ...placeholders(document, []),
    ...slashInScope(document),
    ...commaInName(document),
    ...missingPort(document),
    ...accessRules(document),
  ]
}

function warning(path: readonly string[], message: string): Finding {
  return { severity: 'warning', path, message }
}

function placeholders(value: Json, path: readonly string[]): Finding[] {
  if (typeof value === 'string')
    return PLACEHOLDER.test(value) ? [warning(path, 'is still the placeholder: put your own value there')] : []
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([key, inner]) => placeholders(inner, [...path, key]))
}

function slashInScope({ scope }: JsonObject): Finding[] {
  if (typeof scope !== 'string' || !scope.includes('/')) return []
  return [warning(['scope'], 'has a slash, which separates the keys in the DCS: choose a name without it')]
}

function commaInName({ name }: JsonObject): Finding[] {
  if (typeof name !== 'string' || !name.includes(',')) return []
  return [
    warning(
      ['name'],
      'has a comma, which separates the names in the sync key, so this member cannot take over in a synchronous mode: choose a name without it',
    ),
  ]
}

function missingPort({ postgresql }: JsonObject): Finding[] {
  if (!isObject(postgresql)) return []
  const { listen, connect_address: address } = postgresql
  if (typeof listen !== 'string' || typeof address !== 'string') return []
  const { port } = splitHostPort(listen, null)
  if (port === null || port === POSTGRESQL_PORT || splitHostPort(address, null).port !== null) return []
  const path = ['postgresql', 'connect_address']
  return [warning(path, `has no port, so that others try ${POSTGRESQL_PORT}, but postgresql.listen has ${port}`)]
}

function accessRules({ postgresql, bootstrap }: JsonObject): Finding[] {
  const dcs = isObject(bootstrap) ? bootstrap['dcs'] : undefined
  const shared = isObject(dcs) ? dcs['postgresql'] : undefined
  return [
    ...ruleMistakes(postgresql, ['postgresql']),
    ...ruleMistakes(bootstrap, ['bootstrap']),
    ...ruleMistakes(shared, ['bootstrap', 'dcs', 'postgresql']),
    ...agentLockout(postgresql, shared),
  ]
}

/**
 * Reports pg_hba rules that lock the agent out. `own` and `shared` are the sections `postgresql` of the file and of `bootstrap.dcs`, and the rules
 * in `own` take precedence. Nothing is checked if either has `pg_hba_primary`, which may replace the rules.
 */
function agentLockout(own: Json | undefined, shared: Json | undefined): Finding[] {
  if (!isObject(own) || [own, shared].some((one) => isObject(one) && one['pg_hba_primary'] !== undefined)) return []
  const places = [
    { section: own, path: ['postgresql', 'pg_hba'] },
    { section: shared, path: ['bootstrap', 'dcs', 'postgresql', 'pg_hba'] },
  ]
  for (const { section, path } of places) {
    const rules = isObject(section) ? section['pg_hba'] : undefined
    if (!Array.isArray(rules) || rules.length === 0) continue
    const problem = lockedOut(rules as readonly Json[], own)
    return problem === null ? [] : [warning(path, problem)]
  }
  return []
}

function ruleMistakes(section: Json | undefined, path: readonly string[]): Finding[] {
  const rules = isObject(section) ? section['pg_hba'] : undefined
  if (!Array.isArray(rules)) return []
  return (rules as readonly Json[]).flatMap((rule, i) => {
    const mistake = typeof rule === 'string' ? accessRuleMistake(rule) : null
    return mistake === null ? [] : [warning([...path, 'pg_hba', String(i)], mistake)]
  })
}
