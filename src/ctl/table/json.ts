import { isObject, type Json, printJson } from '../../cluster/text/json.ts'

/** Prints JSON on one line with a space after each comma and colon, as patronictl does. */
export function printSpacedJson(value: Json): string {
  if (Array.isArray(value)) return `[${(value as readonly Json[]).map(printSpacedJson).join(', ')}]`
  if (!isObject(value)) return printJson(value)
  return `{${Object.entries(value)
    .map(([key, item]) => `${printJson(key)}: ${printSpacedJson(item)}`)
    .join(', ')}}`
}
