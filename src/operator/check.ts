import { isObject, type JsonObject, parseJson } from '../cluster/text/json.ts'
import { readAtMost, TooLargeError } from '../files/read.ts'
import { adoptionReport } from './core/adoption/report.ts'
import { asMap } from './core/kinds/field.ts'
import { itemsOf } from './core/kubernetes.ts'
import { parseSettings } from './core/settings.ts'
import { yamlValue } from './parts/yaml-value.ts'

const INPUT_MAX = 256 * 1024 * 1024
const USAGE_ERROR = 2

/**
 * Runs `matriarch operator check`, which reports what this operator would change if it took over (adopted) the clusters of Zalando's operator. It
 * reads what kubectl has printed, so it needs no credentials and can change nothing.
 * @returns the exit code
 */
export async function checkAdoption(settingsFile: string | undefined): Promise<number> {
  const refuse = (message: string): number => {
    process.stderr.write(`matriarch operator check: ${message}\n`)
    return USAGE_ERROR
  }
  const document = settingsFile === undefined ? {} : yamlValue(String(await readAtMost(settingsFile)))
  if (!isObject(document)) return refuse(`${settingsFile}: expected one YAML or JSON mapping`)
  const input = process.stdin.isTTY ? '' : await readInput()
  const parsed = parseJson(input) ?? yamlValue(input)
  const objects = itemsOf(asMap(parsed))
  if (!objects.some(({ kind }) => kind === 'postgresql'))
    return refuse(
      'standard input has no cluster: expected the output of kubectl get postgresql,statefulset,service -A -o json',
    )
  const { text, blockers } = adoptionReport(objects, parseSettings(settingsIn(document), yamlValue))
  process.stdout.write(text)
  return blockers > 0 ? 1 : 0
}

function settingsIn(document: JsonObject): JsonObject {
  if ('kind' in document) return asMap(document[document['kind'] === 'ConfigMap' ? 'data' : 'configuration'])
  return 'settings' in document ? { docker_image: document['image'] ?? '', ...asMap(document['settings']) } : document
}

async function readInput(): Promise<string> {
  const bytes = await readAtMost(process.stdin, INPUT_MAX).catch((error: unknown) => {
    throw error instanceof TooLargeError
      ? new Error(`standard input ${error.reason}: check one namespace at a time`)
      : error
  })
  return String(bytes)
}
