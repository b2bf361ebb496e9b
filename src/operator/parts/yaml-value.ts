import type { Json } from '../../cluster/text/json.ts'
import { parseYaml } from '../../config/yaml/yaml.ts'

/** @returns `undefined` if the text is neither YAML nor JSON */
export function yamlValue(text: string): Json | undefined {
  const parsed = parseYaml(text)
  return parsed.kind === 'error' ? undefined : parsed.value
}
