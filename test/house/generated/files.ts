import { readFileSync } from 'node:fs'
import { clientTypes } from './client-types.ts'
import { configurationReference } from './configuration-reference.ts'
import { definitionsFile, installFile, rulesFile } from './installation.ts'
import { rulesReference } from './rules-reference.ts'

/** A committed file that is made, wholly or in part, from the sources. */
interface GeneratedFile {
  readonly path: string
  /** @param current the file as it is */
  readonly make: (current: string) => string
}

/** Everything after this line is made. */
const MARK = '<!-- Made from the sources: `npm run generate`. Change src/config/keys/ instead. -->\n'

const RULES_MARK = '<!-- Made from the sources: `npm run generate`. -->\n'

export const GENERATED_FILES: readonly GeneratedFile[] = [
  { path: 'src/client/rest-types.ts', make: clientTypes },
  { path: 'examples/operator/install.yaml', make: installFile },
  { path: 'examples/operator/chart/crds/definitions.yaml', make: () => definitionsFile('others') },
  { path: 'examples/operator/chart/crds/settings.yaml', make: () => definitionsFile('settings') },
  { path: 'examples/operator/chart/files/rules.yaml', make: rulesFile },
  {
    path: 'docs/configuration.md',
    make: (current) => `${current.split(MARK)[0]}${MARK}\n${configurationReference()}`,
  },
  { path: 'docs/rules.md', make: (current) => `${current.split(RULES_MARK)[0]}${RULES_MARK}\n${rulesReference()}` },
]

export function freshText({ path, make }: GeneratedFile): { readonly current: string; readonly fresh: string } {
  const current = readFileSync(path, 'utf8')
  return { current, fresh: make(current) }
}
