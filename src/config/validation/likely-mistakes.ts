import { splitHostPort } from '../../cluster/text/host-port.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { at } from '../document-path.ts'
import { PLACEHOLDER } from '../published-passwords.ts'
import type { Finding } from '../sections/section.ts'
import { accessRuleMistake } from './access-rules.ts'
import { lockedOut } from './own-access.ts'

const POSTGRESQL_PORT = '5432'
const LOCAL_SECTION = ['postgresql']
const DYNAMIC_SECTION = ['bootstrap', 'dcs', 'postgresql']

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
    ...[LOCAL_SECTION, ['bootstrap'], DYNAMIC_SECTION].flatMap((section) =>
      ruleMistakes(document, [...section, 'pg_hba']),
    ),
    ...agentLockout(document),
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

/** The local rules take precedence over those of `bootstrap.dcs`. Nothing is checked if `pg_hba_primary` may replace them. */
function agentLockout(document: JsonObject): Finding[] {
  const { postgresql } = document
  const sections = [LOCAL_SECTION, DYNAMIC_SECTION]
  if (!isObject(postgresql) || sections.some((section) => at(document, [...section, 'pg_hba_primary']) !== undefined))
    return []
  const path = sections.map((section) => [...section, 'pg_hba']).find((one) => rulesAt(document, one).length > 0)
  if (!path) return []
  const problem = lockedOut(rulesAt(document, path), postgresql)
  return problem === null ? [] : [warning(path, problem)]
}

function ruleMistakes(document: JsonObject, path: readonly string[]): Finding[] {
  return rulesAt(document, path).flatMap((rule, i) => {
    const mistake = typeof rule === 'string' ? accessRuleMistake(rule) : null
    return mistake === null ? [] : [warning([...path, String(i)], mistake)]
  })
}

function rulesAt(document: JsonObject, path: readonly string[]): readonly Json[] {
  const rules = at(document, path)
  return Array.isArray(rules) ? rules : []
}
