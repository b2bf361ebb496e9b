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

/** Shows what would change: plain text into a pipe, in colour and through a pager on a terminal (spec ctl.md 8.8). */
export async function showDiff(session: Session, before: string, after: string): Promise<void> {
  const { terminal, tools } = session
  const lines = await unifiedDiff(before, after)
  if (!terminal.isInteractive) return terminal.write(`${lines.join('\n')}\n`)
  const { program, args } = findPager(session)
  await tools.page(program, args, `${lines.map(coloured).join('\n')}\n`)
}

function findPager({ tools }: Session): { readonly program: string; readonly args: readonly string[] } {
  const wanted = tools.env('PAGER')
  const chosen = [...(wanted === null ? [] : [wanted]), 'less', 'more'].find((name) => tools.which(name) !== null)
  if (chosen === undefined)
    throw new CtlError(
      'No pager could be found. Either set PAGER environment variable with your pager or install either "less" or "more" in the host.',
    )
  const isLess = chosen === 'less' || chosen.endsWith('/less')
  return { program: chosen, args: isLess && tools.env('LESS') === null ? ['-FRSX', '--shift', '1'] : [] }
}

/** A unified diff without file names and with three lines of context (spec ctl.md 8.8). The library is loaded only here. */
async function unifiedDiff(before: string, after: string): Promise<readonly string[]> {
  const { structuredPatch } = await import('diff')
  const { hunks } = structuredPatch('', '', before, after, undefined, undefined, { context: 3 })
  return [
    '--- ',
    '+++ ',
    ...hunks.flatMap((hunk) => [
      `@@ -${range(hunk.oldStart, hunk.oldLines)} +${range(hunk.newStart, hunk.newLines)} @@`,
      // A missing newline at the end of the edited file is not worth showing.
      ...hunk.lines.filter((line) => !line.startsWith('\\')),
    ]),
  ]
}

function range(start: number, lines: number): string {
  if (lines === 1) return `${start}`
  return `${lines === 0 ? start - 1 : start},${lines}`
}

const RED = '\u001b[31m'
const GREEN = '\u001b[32m'
const CYAN = '\u001b[36m'
const BOLD = '\u001b[1m'
const PLAIN = '\u001b[0m'

function coloured(line: string): string {
  if (line === '--- ' || line === '+++ ') return `${BOLD}${line}${PLAIN}`
  if (line.startsWith('@@')) return `${CYAN}${line}${PLAIN}`
  if (line.startsWith('-')) return `${RED}${line}${PLAIN}`
  return line.startsWith('+') ? `${GREEN}${line}${PLAIN}` : line
}
