import { isatty } from 'node:tty'
import { errorText } from '../cluster/text/error-text.ts'
import { systemClock } from '../system/clock.ts'
import { exitAfterOutput, exitOnClosedPipe } from '../system/exit.ts'
import { withoutControlCharacters } from '../terminal/visible.ts'
import { type CommandLine, parseCommandLine, USAGE } from './command-line.ts'
import { backup, logs, promoteMember, promoteStandby, restart, status } from './commands.ts'
import { Kubectl } from './kubectl.ts'
import { psql } from './psql.ts'
import { report } from './report/report.ts'
import { ui } from './ui.ts'

/**
 * Runs the plugin `kubectl matriarch`.
 * @returns the exit code, which is 1 if the command has failed and 2 if it was not understood
 */
async function perform(args: readonly string[]): Promise<number> {
  const own = args.includes('--') ? args.slice(0, args.indexOf('--')) : args
  if (args.length === 0 || args[0] === 'help' || own.some((word) => word === '-h' || word === '--help')) {
    process.stdout.write(USAGE)
    return args.length === 0 ? 2 : 0
  }
  let line: CommandLine | null = null
  try {
    line = parseCommandLine(args)
    return await run(line)
  } catch (error) {
    process.stderr.write(withoutControlCharacters(`kubectl matriarch: ${errorText(error)}\n`))
    return line ? 1 : 2
  }
}

async function run({ command, cluster, flags, waitMs }: CommandLine): Promise<number> {
  let last = ''
  const say = (line: string): void => {
    if (line !== last) process.stdout.write(`${withoutControlCharacters(line)}\n`)
    last = line
  }
  const waiting = waitMs === null ? null : abortAfter(waitMs)
  const invocation = { kubectl: new Kubectl(flags), name: cluster, nowMs: systemClock.wallMs(), say, waiting }
  if (command.kind === 'logs') return logs(invocation, command.pod, command.flags)
  if (command.kind === 'psql') return psql(invocation, command, isatty(0) && isatty(1))
  if (command.kind === 'ui') await ui(flags, command, say, abortAfter(null))
  else if (command.kind === 'report') await report(invocation, command)
  else if (command.kind === 'promote') await promoteMember(invocation, command.pod, command)
  else if (command.kind === 'backup') await backup(invocation, command.type, command.name)
  else await { status, restart, 'promote standby': promoteStandby }[command.kind](invocation)
  return 0
}

/** Returns a signal that aborts after `waitMs`, or on Ctrl-C. */
function abortAfter(waitMs: number | null): AbortSignal {
  const end = new AbortController()
  if (waitMs !== null) setTimeout(() => end.abort(), waitMs)
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => end.abort())
  return end.signal
}

exitOnClosedPipe()
void perform(process.argv.slice(2)).then((code) => exitAfterOutput(code))
