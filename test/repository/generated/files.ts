import { readFileSync } from 'node:fs'
import { cliReference } from './cli-reference.ts'
import { clientTypes } from './client-types.ts'
import { configurationReference } from './configuration-reference.ts'
import { crdReference } from './crd-reference.ts'
import { definitionsFile, installFile, rulesFile } from './installation.ts'
import { metricsReference } from './metrics-reference.ts'
import { withDerivedSchemas } from './openapi-schemas.ts'
import { problemsReference } from './problems-reference.ts'
import { restReference } from './rest-reference.ts'
import { rulesReference } from './rules-reference.ts'
import { situationsReference } from './situations-reference.ts'
import { waitsReference } from './waits-reference.ts'

/** A committed file that is made, wholly or in part, from the sources. */
interface GeneratedFile {
  readonly path: string
  /** @param current the file as it is */
  readonly make: (current: string) => string
}

/** Everything after this line is generated. */
const MARK =
  '<!-- Made from the sources: `npm run generate`. Change src/config/keys/ or src/cluster/settings/setting-table.ts instead. -->\n'

const PAGE_MARK = '<!-- Made from the sources: `npm run generate`. -->\n'

/** A hand-written introduction, followed by generated text. */
const page = (path: string, body: () => string): GeneratedFile => ({
  path,
  make: (current) => `${current.split(PAGE_MARK)[0]}${PAGE_MARK}\n${body()}`,
})

export const GENERATED_FILES: readonly GeneratedFile[] = [
  { path: 'docs/openapi.yaml', make: withDerivedSchemas },
  { path: 'src/client/rest-types.ts', make: clientTypes },
  { path: 'examples/operator/install.yaml', make: installFile },
  { path: 'charts/matriarch-operator/crds/definitions.yaml', make: () => definitionsFile('others') },
  { path: 'charts/matriarch-operator/crds/settings.yaml', make: () => definitionsFile('settings') },
  { path: 'charts/matriarch-operator/files/rules.yaml', make: rulesFile },
  {
    path: 'docs/configuration.md',
    make: (current) => `${current.split(MARK)[0]}${MARK}\n${configurationReference()}`,
  },
  page('docs/development/rules.md', rulesReference),
  page('docs/development/situations.md', situationsReference),
  page('docs/development/waits.md', waitsReference),
  page('docs/cli.md', cliReference),
  page('docs/rest-api.md', restReference),
  page('docs/metrics.md', metricsReference),
  page('docs/problems.md', problemsReference),
  page('docs/crds.md', crdReference),
]

export function freshText({ path, make }: GeneratedFile): { readonly current: string; readonly fresh: string } {
  const current = readFileSync(path, 'utf8')
  return { current, fresh: make(current) }
}
