import type { JsonObject } from '../../cluster/text/json.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'
import { requireYes } from '../term/prompts.ts'
import { parseMapping } from './config-edit.ts'

export interface EditedConfig {
  /** The file as the editor left it, comments included. */
  readonly text: string
  readonly value: JsonObject
}

/**
 * Lets the user edit the configuration in an editor (spec ctl.md 8.8). An invalid text is offered for editing again, so that the
 * user's work is not lost.
 * @param check throws a {@link CtlError} for values that must not be stored
 */
export async function editConfig(
  session: Session,
  cluster: string,
  before: string,
  check: (value: JsonObject) => Promise<unknown>,
): Promise<EditedConfig> {
  const { terminal, tools } = session
  const editor = findEditor(session)
  const name = { prefix: `${cluster.replaceAll('/', '_')}-config-`, suffix: '.yaml' }
  return tools.withTemporaryFile(name, before, async (file) => {
    for (;;) {
      const code = await tools.runWithTerminal(editor, file.path)
      if (code !== 0) throw new CtlError(`Editor exited with return code ${code}`)
      const text = file.read()
      try {
        const value = parseMapping(text, 'The edited configuration')
        await check(value)
        return { text, value }
      } catch (error) {
        if (!(error instanceof CtlError)) throw error
        terminal.writeError(`Error: ${error.message}\n`)
        await requireYes(terminal, 'Edit it again?')
      }
    }
  })
}

function findEditor({ tools }: Session): string {
  const editor = tools.env('EDITOR') ?? ['editor', 'vi'].find((name) => tools.which(name) !== null)
  if (editor === undefined) throw new CtlError('EDITOR environment variable is not set. editor or vi are not available')
  return editor
}
