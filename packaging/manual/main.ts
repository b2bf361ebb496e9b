import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { USAGE } from '../../src/agent/arguments.ts'
import { VERSION } from '../../src/cluster/version.ts'
import { optionRows, usageLine } from '../../src/ctl/cli/help.ts'
import { COMMANDS } from '../../src/ctl/commands.ts'
import { DESCRIPTION, GLOBAL_OPTIONS } from '../../src/ctl/program.ts'
import { asTyped, definitions, literal, manualPage } from './page.ts'

const FILES = definitions([
  ['/etc/matriarch/patroni.yml', 'Configuration of the member on this host. It holds passwords.'],
  ['/var/lib/matriarch', 'State of the agent, such as its part of the embedded Raft group. Never the database.'],
  ['/usr/share/matriarch/docs', 'The documentation; begin with quick-start.md.'],
])

function agentPage(): string {
  return manualPage({ name: 'matriarch', summary: 'keeps PostgreSQL available', version: VERSION }, [
    ['SYNOPSIS AND OPTIONS', asTyped(USAGE)],
    ['FILES', FILES],
    ['SEE ALSO', 'matriarchctl(1)'],
  ])
}

async function toolPage(): Promise<string> {
  const name = 'matriarchctl'
  const commands = Object.entries(COMMANDS).map(async ([word, entry]) => {
    const { default: command } = await entry.load()
    const usage = usageLine(name, word, command.arguments).replace(/^Usage: /, '')
    const text = [literal(command.description), '.PP', asTyped(usage), definitions(optionRows(command.options))]
    return `.SS ${word}\n${text.join('\n')}`
  })
  return manualPage({ name, summary: 'shows and operates PostgreSQL clusters', version: VERSION }, [
    ['SYNOPSIS', asTyped(usageLine(name, null, {}).replace(/^Usage: /, ''))],
    ['DESCRIPTION', literal(DESCRIPTION)],
    ['OPTIONS', definitions(optionRows(GLOBAL_OPTIONS))],
    ['COMMANDS', (await Promise.all(commands)).join('\n')],
    ['FILES', FILES],
    ['SEE ALSO', 'matriarch(1)'],
  ])
}

/** Generates the manual pages from the programs' own help texts, and writes them into the given folder. */
async function main([folder = '.']: readonly string[]): Promise<void> {
  writeFileSync(join(folder, 'matriarch.1'), agentPage())
  writeFileSync(join(folder, 'matriarchctl.1'), await toolPage())
}

void main(process.argv.slice(2))
