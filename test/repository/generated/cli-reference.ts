import { readFileSync } from 'node:fs'
import { ADOPT_USAGE } from '../../../src/agent/adopt/options.ts'
import { USAGE as AGENT_USAGE } from '../../../src/agent/arguments.ts'
import { INIT_USAGE } from '../../../src/agent/init/options.ts'
import { commandHelp, usageLine } from '../../../src/ctl/cli/help.ts'
import { COMMANDS } from '../../../src/ctl/commands.ts'
import { DESCRIPTION, GLOBAL_OPTIONS } from '../../../src/ctl/program.ts'
import { USAGE as PLUGIN_USAGE } from '../../../src/kubectl/command-line.ts'
import { API_VERSION } from '../../../src/operator/core/kubernetes.ts'
import { code, table } from './markdown.ts'

const CTL = 'matriarchctl'
const commands = await Promise.all(
  Object.entries(COMMANDS).map(async ([name, entry]) => ({
    name,
    summary: entry.summary,
    command: (await entry.load()).default,
  })),
)

/** The help text of every program and command. */
export function cliReference(): string {
  return [
    section(`## ${CTL}`, commandHelp(usageLine(CTL, null, {}), DESCRIPTION, GLOBAL_OPTIONS)),
    table(
      ['Command', 'Purpose'],
      commands.map(({ name, summary }) => [`[${code(name)}](#${name})`, summary]),
    ),
    ...commands.map(({ name, command }) =>
      section(
        `### ${name}`,
        withoutHelpOption(commandHelp(usageLine(CTL, name, command.arguments), command.description, command.options)),
      ),
    ),
    section('## matriarch', AGENT_USAGE),
    section('### matriarch init', INIT_USAGE),
    section('### matriarch adopt', ADOPT_USAGE),
    section('### matriarch router', usageIn('src/router/main.ts')),
    section('### matriarch operator', usageIn('src/operator/main.ts')),
    section('## kubectl matriarch', PLUGIN_USAGE),
  ].join('\n')
}

/** Every command has `--help`, which the page lists once, among the global options. */
const withoutHelpOption = (help: string): string =>
  help.replace(/^ {2}--help {2,}Show[\s\S]*?exit\.\n?/m, '').replace(/\nOptions:\s*$/, '')

const section = (heading: string, help: string): string => `${heading}\n\n\`\`\`text\n${help.trimEnd()}\n\`\`\`\n`

/** Read as text, because importing an entry point would start its program. */
function usageIn(path: string): string {
  const usage = /const USAGE = `([^`]+)`/
    .exec(readFileSync(path, 'utf8'))?.[1]
    ?.replace(/\$\{API_VERSION\}/, API_VERSION)
  if (usage === undefined || /\$\{|\\/.test(usage))
    throw new Error(`${path}: expected USAGE as a plain template literal`)
  return usage
}
