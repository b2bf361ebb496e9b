import type { JsonObject } from '../../cluster/text/json.ts'
import type { Section } from '../sections/section.ts'

const WORD = String.raw`[A-Za-z_\u0080-\u{10FFFF}][A-Za-z0-9_\u0080-\u{10FFFF}]*`
/** The names that PostgreSQL accepts in its files. Those of extensions have one dot, as in `auto_explain.log_format`. */
const NAME = new RegExp(String.raw`^${WORD}(\.${WORD})?$`, 'u')

/** Drops parameters with invalid names. One such line is a syntax error, for which PostgreSQL ignores the whole file and does not start again. */
export function namedParameters(parameters: JsonObject): JsonObject {
  const entries = Object.entries(parameters)
  return entries.every(([name]) => NAME.test(name))
    ? parameters
    : Object.fromEntries(entries.filter(([name]) => NAME.test(name)))
}

/** Like `namedParameters`, with an error for each parameter that is dropped. */
export function checkedParameterNames(section: Section): JsonObject {
  for (const name of Object.keys(section.document))
    if (!NAME.test(name)) section.error(name, 'is left out: PostgreSQL reads no parameter of this name')
  return namedParameters(section.document)
}
