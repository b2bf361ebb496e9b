import { Aborted, CtlError } from '../errors.ts'
import type { Terminal } from '../session.ts'

/** Reads one line verbatim. An empty line yields `fallback`, or repeats the question if there is none (spec ctl.md 1.3). */
export async function askText(terminal: Terminal, question: string, fallback?: string): Promise<string> {
  for (;;) {
    const answer = await line(terminal, `${question}${fallback === undefined ? '' : ` [${fallback}]`}: `)
    if (answer !== '') return answer
    if (fallback !== undefined) return fallback
  }
}

export async function askInteger(terminal: Terminal, question: string): Promise<number> {
  for (;;) {
    const answer = await askText(terminal, question)
    if (/^\s*[-+]?\d+\s*$/.test(answer)) return Number(answer)
    terminal.write(`Error: '${answer}' is not a valid integer.\n`)
  }
}

/** Asks for yes or no. An empty answer means no. */
export async function confirm(terminal: Terminal, question: string): Promise<boolean> {
  for (;;) {
    const answer = (await line(terminal, `${question} [y/N]: `)).trim().toLowerCase()
    if (answer === 'y' || answer === 'yes') return true
    if (answer === 'n' || answer === 'no' || answer === '') return false
    terminal.write('Error: invalid input\n')
  }
}

/** @throws {CtlError} with `refusal`, unless the user says yes */
export async function requireYes(terminal: Terminal, question: string, refusal = 'Nothing was changed'): Promise<void> {
  if (!(await confirm(terminal, question))) throw new CtlError(refusal)
}

export async function askSecret(terminal: Terminal, question: string): Promise<string> {
  for (;;) {
    const answer = await terminal.readSecret(`${question}: `)
    if (answer === null) throw new Aborted()
    if (answer !== '') return answer
  }
}

async function line(terminal: Terminal, question: string): Promise<string> {
  const answer = await terminal.readLine(question)
  if (answer === null) throw new Aborted()
  return answer
}

/** Confirms a step that loses data. @throws {CtlError} unless the user types the name of the cluster */
export async function confirmName(terminal: Terminal, cluster: string): Promise<void> {
  if ((await askText(terminal, 'Type the name of the cluster to go on', 'no')) !== cluster)
    throw new CtlError('Nothing was changed')
}
