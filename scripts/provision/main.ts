// `npm run -s programs -- postgres 17`: fetches programs as ./check does, and prints their folder.
import { attempt } from './command.ts'
import { companionsBin } from './companions.ts'
import { MAJORS, postgresBin } from './postgres.ts'

const [kind, which] = process.argv.slice(2)
const find = kind === 'postgres' ? postgresBin : kind === 'companions' ? companionsBin : undefined
const result =
  find && which
    ? attempt(() => find(which))
    : { missing: `usage: npm run -s programs -- postgres ${MAJORS.join('|')} | companions bookworm|trixie|sid` }
if ('found' in result) process.stdout.write(`${result.found}\n`)
else process.stderr.write(`${result.missing}\n`)
process.exitCode = 'found' in result ? 0 : 1
