// `npm run lab -- nodes [COMMAND...]`: starts the lab with the operator, and runs the command or a shell among its clients.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { enclose, LOGS, Unsuitable } from './enclosure.ts'
import { installChart, startLab } from './lab.ts'

async function main(): Promise<number> {
  await startLab(await enclose())
  await installChart()
  const [program = 'bash', ...args] = process.argv.slice(2)
  process.stderr.write(`The lab runs until ${program} ends. kubectl and helm reach it, and its logs are in ${LOGS}.\n`)
  const [code] = (await once(spawn(program, args, { stdio: 'inherit' }), 'exit')) as [number | null]
  return code ?? 1
}

main().then(exitAfterOutput, (error: unknown) => {
  process.stderr.write(`nodes: ${error instanceof Error ? error.message : String(error)}\n`)
  exitAfterOutput(error instanceof Unsuitable ? 3 : 1)
})
