import { parseArgs } from 'node:util'
import { type Finding, fuzzRound } from './fuzz.ts'
import { TARGETS } from './targets.ts'

const USAGE = `Feeds Matriarch's own parsers with damaged input. A throw that is no declared refusal, a hang or superlinear time is a finding.

  npm run lab -- fuzz [NAME]... [--seconds N] [--seed N]      N seconds for each parser (10), from this seed (1)

NAME: ${Object.keys(TARGETS).join(' ')}
`

function main(): number {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      seconds: { type: 'string', default: '10' },
      seed: { type: 'string', default: '1' },
      help: { type: 'boolean' },
    },
  })
  const [seconds, seed] = [Number(values.seconds), Number(values.seed)]
  const isValid = seconds > 0 && Number.isInteger(seed) && positionals.every((name) => Object.hasOwn(TARGETS, name))
  if (values.help || !isValid) {
    process.stdout.write(USAGE)
    return values.help ? 0 : 2
  }
  let exitCode = 0
  for (const [name, target] of Object.entries(TARGETS)) {
    if (positionals.length > 0 && !positionals.includes(name)) continue
    const end = performance.now() + seconds * 1000
    let finding: Finding | null = null
    let rounds = 0
    while (finding === null && performance.now() < end) finding = fuzzRound(target, seed, rounds++)
    const result = finding ? `${finding.kind}: ${finding.detail}\n  input: ${finding.input}` : 'nothing found'
    process.stdout.write(`${name}, seed ${seed}, ${rounds} rounds: ${result}\n`)
    if (finding) exitCode = 1
  }
  return exitCode
}

process.exitCode = main()
