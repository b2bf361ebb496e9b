/* The entry point of `matriarchctl`. It handles signals, and gives the commands (program.ts) the real terminal, clock, DCS and connections. */
import { constants, homedir } from 'node:os'
import { basename } from 'node:path'
import { VERSION } from '../cluster/version.ts'
import type { Log } from '../ports/log.ts'
import { systemClock } from '../system/clock.ts'
import { exitAfterOutput, exitOnClosedPipe } from '../system/exit.ts'
import { systemRandom } from '../system/random.ts'
import type { CtlConfiguration } from './configuration/configuration.ts'
import { openRaftGroup } from './dcs/raft-group.ts'
import { openStores } from './dcs/stores.ts'
import { httpMemberApi } from './members/member-api.ts'
import { runProgram } from './program.ts'
import type { Keywords } from './sql/client.ts'
import { processTerminal } from './term/process-terminal.ts'
import { processTools } from './term/process-tools.ts'

/** If it is called as patronictl, through a link for existing scripts, the tool uses that name in its messages. */
function calledAs(): string {
  const name = process.env['MATRIARCHCTL_NAME'] || basename(process.argv[1] ?? '')
  return name.startsWith('patronictl') ? 'patronictl' : 'matriarchctl'
}

/** After Ctrl-C, the tool waits only this long for its output to be read. */
const INTERRUPTED_MS = 200

function main(): void {
  const { stdin, stdout, stderr } = process
  const interrupted = new AbortController()
  const tools = processTools(process.env)
  const onInterrupt = (): void => {
    // While an editor or a pager has the terminal, Ctrl-C is meant for that program.
    if (tools.isTerminalLent() || tools.deferExit('Ctrl-C')) return
    tools.cleanUp()
    stderr.write('\nAborted!\n')
    exitAfterOutput(1, INTERRUPTED_MS)
  }
  process.on('SIGINT', onInterrupt)
  // These signals are turned into an orderly exit, because only that ends the backup tools and temporary PostgreSQL servers that this process
  // started. They have process groups of their own.
  for (const name of ['SIGTERM', 'SIGHUP'] as const)
    process.on(name, () => {
      // A command that must first undo its work postpones the exit.
      if (tools.deferExit('other')) return
      tools.cleanUp()
      process.exit(128 + constants.signals[name])
    })
  exitOnClosedPipe(() => tools.deferExit('other'))
  const terminal = processTerminal({ input: stdin, output: stdout, error: stderr }, onInterrupt)
  const world = {
    program: calledAs(),
    version: VERSION,
    env: process.env,
    platform: process.platform,
    home: homedir(),
    terminal,
    tools,
    clock: systemClock,
    random: systemRandom,
    signal: interrupted.signal,
    sql: {
      // The PostgreSQL driver is loaded only when a command first connects.
      connect: async (keywords: Keywords) => {
        const { pgClient } = await import('./sql/pg-client.ts')
        return pgClient(process.env, systemClock).connect(keywords)
      },
    },
    stores: (config: CtlConfiguration, log: Log) =>
      openStores(config, log, { clock: systemClock, random: systemRandom, version: VERSION }),
    members: ({ rest }: CtlConfiguration) => httpMemberApi(rest, systemClock, VERSION, interrupted.signal),
    raft: (config: CtlConfiguration, log: Log) =>
      openRaftGroup(config, log, { clock: systemClock, random: systemRandom }),
  }
  // Kept connections and an open standard input must not keep the tool alive.
  void runProgram(world, process.argv.slice(2)).then((code) => exitAfterOutput(code))
}

main()
