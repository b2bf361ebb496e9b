import { isObject, type Json, type JsonObject, printJson } from '../../cluster/text/json.ts'

export const FORMATS = ['pretty', 'tsv', 'json', 'yaml', 'yml'] as const
export type Format = (typeof FORMATS)[number]

/** Prints records as JSON or YAML, with a final newline (spec ctl.md 4.8). */
export async function printRecords(format: 'json' | 'yaml' | 'yml', records: readonly JsonObject[]): Promise<string> {
  if (format === 'json') return `${printSpacedJson(records)}\n`
  return `${await yamlText(records)}\n`
}

/** Prints block YAML with a final newline. The printer is loaded only when it is needed. */
export async function yamlText(value: Json): Promise<string> {
  const { printYaml } = await import('../../config/yaml/yaml-print.ts')
  return printYaml(value)
}

/** YAML on one line: `{clonefrom: true, dc: east}`. */
export async function yamlFlowText(value: Json): Promise<string> {
  const { printYaml } = await import('../../config/yaml/yaml-print.ts')
  const { compareCodePoints } = await import('../../config/yaml/code-points.ts')
  const scalar = (one: Json): string => {
    const text = printYaml(one, { width: Number.POSITIVE_INFINITY }).replace(/\n(?:\.\.\.\n)?$/, '')
    return typeof one === 'string' && /^[^'"].*[,?[\]{}]/.test(text) ? `'${one.replaceAll("'", "''")}'` : text
  }
  const flow = (one: Json): string => {
    if (Array.isArray(one)) return `[${(one as readonly Json[]).map(flow).join(', ')}]`
    if (!isObject(one)) return scalar(one)
    const entries = Object.entries(one).sort(([a], [b]) => compareCodePoints(a, b))
    return `{${entries.map(([key, item]) => `${scalar(key)}: ${flow(item)}`).join(', ')}}`
  }
  return flow(value)
}

/** Tab-separated lines; nothing is quoted. */
export function printTsv(headers: readonly string[], rows: readonly (readonly string[])[], delimiter = '\t'): string {
  return [headers, ...rows].map((row) => `${row.join(delimiter)}\n`).join('')
}

/** Prints JSON on one line with a space after each comma and colon, as patronictl does. */
function printSpacedJson(value: Json): string {
  if (Array.isArray(value)) return `[${(value as readonly Json[]).map(printSpacedJson).join(', ')}]`
  if (!isObject(value)) return printJson(value)
  return `{${Object.entries(value)
    .map(([key, item]) => `${printJson(key)}: ${printSpacedJson(item)}`)
    .join(', ')}}`
}
