import { isMap, isNode, parseDocument } from 'yaml'
import { printYaml } from './yaml-print.ts'

/**
 * Replaces a list in the user's file, and leaves everything else as it is written, including comments.
 * @returns `null` if the section does not have the key
 */
export function withList(text: string, section: string, key: string, items: readonly string[]): string | null {
  const map = parseDocument(text).get(section, true)
  const pair = isMap(map) ? map.items.find((one) => isNode(one.key) && String(one.key) === key) : undefined
  const begin = isNode(pair?.key) ? pair.key.range?.[1] : undefined
  if (begin === undefined) return null
  const end = (isNode(pair?.value) ? pair.value.range?.[1] : undefined) ?? begin + 1
  const shown = items.map((item) => printYaml([item]).trim().replace(/^- /, ''))
  const rest = text.slice(end)
  return `${text.slice(0, begin)}: [${shown.join(', ')}]${rest.startsWith('\n') || rest === '' ? '' : '\n'}${rest}`
}
