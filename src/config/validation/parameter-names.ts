import type { JsonObject } from '../../cluster/text/json.ts'
import type { Section } from '../sections/section.ts'

const WORD = String.raw`[A-Za-z_\u0080-\u{10FFFF}][A-Za-z0-9_\u0080-\u{10FFFF}]*`
/** As PostgreSQL reads them in its files: those of extensions have one dot, as in `auto_explain.log_format`. */
const NAME = new RegExp(String.raw`^${WORD}(\.${WORD})?$`, 'u')

/** One line with another name is a syntax error, for which PostgreSQL uses nothing of the file, and does not start again. */
export function namedParameters(parameters: JsonObject): JsonObject {
  const entries = Object.entries(parameters)
  return entries.every(([name]) => NAME.test(name))
    ? parameters
    : Object.fromEntries(entries.filter(([name]) => NAME.test(name)))
}

/** As above, with an error for each that is left out. */
export function checkedParameterNames(section: Section): JsonObject {
  for (const name of Object.keys(section.document))
    if (!NAME.test(name)) section.error(name, 'is left out: PostgreSQL reads no parameter of this name')
  return namedParameters(section.document)
}
