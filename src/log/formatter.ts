import { isObject, type Json, type JsonObject, printJson } from '../cluster/text/json.ts'
import type { LogConfig } from '../config/types.ts'
import { ATTRIBUTES, type AttributeContext, LOCATION_ATTRIBUTES } from './attributes.ts'
import { printable } from './printable.ts'
import type { LogRecord } from './record.ts'
import { convert, parseTemplate } from './template.ts'

export interface Formatter {
  /** One record as text, without the newline at its end. */
  format(record: LogRecord): string
  /** Whether the format needs the source location of each record. */
  readonly needsLocation: boolean
}

export type FormatterOutcome =
  | { readonly kind: 'ok'; readonly formatter: Formatter; readonly warnings: readonly string[] }
  | { readonly kind: 'broken'; readonly reason: string }

const DEFAULT_FORMAT = '%(asctime)s %(levelname)s: %(message)s'
const KNOWN = new Set(Object.keys(ATTRIBUTES))

/**
 * Makes the plain or JSON formatter that section `log` describes. Formats have the syntax of Python's logging module (spec configuration.md 13.1,
 * 13.2).
 */
export function formatterFor(config: LogConfig, process: Omit<AttributeContext, 'dateFormat'>): FormatterOutcome {
  const context = { ...process, dateFormat: config.dateFormat }
  return config.type === 'json' ? jsonFormatter(config, context) : plainFormatter(config, context)
}

function plainFormatter(config: LogConfig, context: AttributeContext): FormatterOutcome {
  const text = typeof config.format === 'string' ? config.format : null
  const warnings =
    text === null
      ? [`log.format is ignored: with log.type plain it must be a string, not "${typeName(config.format)}"`]
      : []
  const template = parseTemplate(text || DEFAULT_FORMAT, KNOWN)
  if (template.kind === 'broken') return template
  const { parts } = template
  const needsLocation = parts.some((part) => typeof part !== 'string' && LOCATION_ATTRIBUTES.has(part.attribute))
  const format = (given: LogRecord): string => {
    const record = { ...given, message: printable(given.message) }
    const line = parts.map((part) =>
      typeof part === 'string' ? part : convert(ATTRIBUTES[part.attribute]?.(record, context) ?? '', part),
    )
    return record.trace === null ? line.join('') : `${line.join('')}\n${printable(record.trace)}`
  }
  return { kind: 'ok', formatter: { format, needsLocation }, warnings }
}

/** One field of a JSON log line: the record's attribute, such as `asctime`, and the key under which it is written. */
interface Field {
  readonly attribute: string
  readonly key: string
}

function jsonFormatter(config: LogConfig, context: AttributeContext): FormatterOutcome {
  const warnings: string[] = []
  const wanted = fieldsOf(config.format, warnings)
  const unknown = wanted.find((field) => !KNOWN.has(field.attribute))
  if (unknown) return { kind: 'broken', reason: `log format: there is no attribute "${unknown.attribute}"` }
  const fields = wanted.length > 0 ? wanted : templateFields(DEFAULT_FORMAT)
  const format = (record: LogRecord): string => {
    const values = fields.map(({ attribute, key }) => [key, ATTRIBUTES[attribute]?.(record, context) ?? null] as const)
    const document: JsonObject = {
      ...Object.fromEntries(values),
      ...config.staticFields,
      ...(record.trace === null ? {} : { exc_info: record.trace }),
    }
    return printJson(document)
  }
  const needsLocation = fields.some((field) => LOCATION_ATTRIBUTES.has(field.attribute))
  return { kind: 'ok', formatter: { format, needsLocation }, warnings }
}

/** Reads `log.format` for JSON logs. It is a template, or a list of attribute names and of mappings from an attribute to its key. */
function fieldsOf(format: Json, warnings: string[]): Field[] {
  if (typeof format === 'string') return templateFields(format)
  if (!Array.isArray(format)) {
    warnings.push(`log.format is ignored: it must be a list or a string, not "${typeName(format)}"`)
    return []
  }
  return (format as readonly Json[]).flatMap((item) => {
    if (typeof item === 'string') return [{ attribute: item, key: item }]
    if (!isObject(item)) {
      warnings.push(`An item of log.format is ignored: it must be a string or a mapping, not "${typeName(item)}"`)
      return []
    }
    return Object.entries(item).flatMap(([attribute, key]) => {
      if (typeof key === 'string') return [{ attribute, key }]
      warnings.push(`A field of log.format is ignored: its new name must be a string, not "${typeName(key)}"`)
      return []
    })
  })
}

/** Lists the attributes that a template names as `%(name)`. */
function templateFields(template: string): Field[] {
  return Array.from(template.matchAll(/%\((\w+)\)/g), ([, name = '']) => ({ attribute: name, key: name }))
}

/** Returns Python's name for the type of a value, such as `dict`. The warnings about an invalid log format have always used these names. */
function typeName(value: Json): string {
  if (value === null) return 'NoneType'
  if (Array.isArray(value)) return 'list'
  if (typeof value === 'boolean') return 'bool'
  if (typeof value === 'number') return Number.isInteger(value) ? 'int' : 'float'
  return typeof value === 'string' ? 'str' : 'dict'
}
