import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Returns the first block of commands in that checkout's `docs/operator.md` that matches, with this image in the place of the reader's. A rollback
 * returns to the installation.
 */
export function commandsOfManual(checkout: string, block: RegExp, image: string): string {
  const page = readFileSync(join(checkout, 'docs/operator.md'), 'utf8')
  const script = page.split(/^```.*\n/m).find((text, i) => i % 2 === 1 && block.test(text))
  if (script === undefined) throw new Error(`docs/operator.md has no commands that match ${block}`)
  return script.replace(/(YOUR|NEW|OLD)-IMAGE/g, image).replace('REVISION', '1')
}
