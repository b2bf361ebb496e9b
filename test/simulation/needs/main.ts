import { parseArgs } from 'node:util'
import { useLightAbortSignals } from '../engine/light-abort.ts'
import { matches, SETUPS } from './setups.ts'
import { runTrial, trialsOf } from './trial.ts'

const USAGE = `Takes away each port call that a failover makes, and prints the trials in which the failover does not end.

  node test/simulation/needs/main.ts [SETUP[/MEMBER[/CALL[/WAY]]]]...
      Each part is a regular expression for a whole name, and an empty one matches all: 'disk-.*-failsafe/old//hangs'
      --lines N   show the last N lines of each printed trial's log
      --all       also print the trials that pass
`

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { lines: { type: 'string', default: '0' }, all: { type: 'boolean' }, help: { type: 'boolean' } },
  })
  if (values.help) {
    say(USAGE)
    return 0
  }
  useLightAbortSignals()
  const isChosen = ({ name }: { readonly name: string }): boolean =>
    positionals.length === 0 || positionals.some((pattern) => matches(pattern, name))
  const total = { trials: 0, waited: 0, failed: 0 }
  for (const setup of SETUPS.filter(isChosen))
    for (const trial of (await trialsOf(setup)).filter(isChosen)) {
      const { fault, excuse, trace } = await runTrial(trial, Number(values.lines))
      total.trials++
      if (fault) total.failed++
      else if (excuse) total.waited++
      if (fault || values.all)
        say([...trace, `${trial.name}  ${fault ?? (excuse ? `waits: ${excuse}` : 'ends')}`].join('\n'))
    }
  say(`${total.trials} trials: ${total.failed} failed, ${total.waited} waited for an indispensable call`)
  return total.failed > 0 || total.trials === 0 ? 1 : 0
}

process.exitCode = await main()
