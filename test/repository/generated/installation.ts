import { readFileSync } from 'node:fs'
import { parseAllDocuments, stringify } from 'yaml'
import { definitions } from '../../../src/operator/core/kinds/definitions.ts'
import { textAt } from '../../support/json-paths.ts'

const SOURCE = 'examples/operator/operator.yaml'
const MARK = `# Made from ${SOURCE} and the sources: \`npm run generate\`.\n`

/**
 * Returns the CRDs as YAML. The Helm chart keeps `OperatorConfiguration` (`settings`) in a separate file, because Zalando's operator has its own CRD
 * of that kind and needs the defaults in it.
 */
export function definitionsFile(part: 'all' | 'settings' | 'others'): string {
  return (
    MARK +
    definitions()
      .filter(
        (one) =>
          part === 'all' ||
          part === (textAt(one, 'spec', 'names', 'kind') === 'OperatorConfiguration' ? 'settings' : 'others'),
      )
      .map((one) => stringify(one, { aliasDuplicateObjects: false, lineWidth: 0, version: '1.1' }))
      .join('---\n')
  )
}

/** For the chart: the rights of the operator, by the kind of role that has them. */
export function rulesFile(): string {
  const objects = parseAllDocuments(readFileSync(SOURCE, 'utf8')).map(
    (one) => one.toJS() as { kind: string; metadata: { labels?: object }; rules?: unknown },
  )
  // The roles with labels are those for teams.
  const own = objects.filter(({ metadata }) => !metadata.labels)
  return MARK + stringify(Object.fromEntries(own.map(({ kind, rules }) => [kind, rules])))
}

/** Everything for one `kubectl apply`. */
export function installFile(): string {
  const operator = readFileSync(SOURCE, 'utf8').replace(/^(#.*\n)+/, '')
  return `# The operator with its kinds. Put in the name of your image: at docker_image and at image, near the end.\n${definitionsFile('all')}---\n${operator}`
}
