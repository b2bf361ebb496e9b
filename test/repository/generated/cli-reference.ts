import { readFileSync } from 'node:fs'
import { ADOPT_USAGE } from '../../../src/agent/adopt/options.ts'
import { USAGE as AGENT_USAGE } from '../../../src/agent/arguments.ts'
import { INIT_USAGE } from '../../../src/agent/init/options.ts'
import type { Options } from '../../../src/ctl/cli/command.ts'
import { commandHelp, optionRows, TASKS, usageLine } from '../../../src/ctl/cli/help.ts'
import { COMMANDS } from '../../../src/ctl/commands.ts'
import { DESCRIPTION, GLOBAL_OPTIONS } from '../../../src/ctl/program.ts'
import { USAGE as PLUGIN_USAGE } from '../../../src/kubectl/command-line.ts'
import { API_VERSION } from '../../../src/operator/core/kubernetes.ts'
import { code, table } from './markdown.ts'

const CTL = 'matriarchctl'
const commands = await Promise.all(
  Object.entries(COMMANDS).map(async ([name, entry]) => ({
    name,
    command: (await entry.load()).default,
  })),
)

/** The spelling and the help text of each option that at least three commands have alike. */
const COMMON = ((): readonly (readonly [spelling: string, help: string])[] => {
  // The last row is `--help`.
  const rows = commands.flatMap(({ command }) => optionRows(command.options).slice(0, -1))
  const common = rows.filter((row) => rows.filter((other) => other.join() === row.join()).length >= 3)
  const distinct = [...new Map(common.map((row) => [row.join(), row])).values()]
  // A command names a common option without its text, so that name must have only one.
  const longName = (spelling: string): string | undefined => /--[\w-]+/.exec(spelling)?.[0]
  return distinct.filter(
    ([spelling], i) => distinct.findIndex(([other]) => longName(other) === longName(spelling)) === i,
  )
})()

const isCommon = (option: Options[string]): boolean =>
  COMMON.some((row) => row.join() === optionRows({ option })[0]?.join())

/** The help text of every program and command. */
export function cliReference(): string {
  return [
    section(`## ${CTL}`, commandHelp(usageLine(CTL, null, {}), DESCRIPTION, GLOBAL_OPTIONS)),
    table(
      ['Task', 'Commands'],
      Object.entries(TASKS).map(([task, names]) => [task, names.map((name) => `[${code(name)}](#${name})`).join(', ')]),
    ),
    '### Common options\n\nEach command below names those that it takes.\n',
    table(
      ['Option', 'Meaning'],
      COMMON.toSorted(([a], [b]) => a.localeCompare(b, 'en')).map(([spelling, help]) => [
        code(spelling),
        help.replace(/https:\S+/g, code),
      ]),
    ),
    ...commands.map(commandSection),
    section('## matriarch', AGENT_USAGE),
    section('### matriarch init', INIT_USAGE),
    section('### matriarch adopt', ADOPT_USAGE),
    section('### matriarch router', usageIn('src/router/main.ts')),
    section('### matriarch operator', usageIn('src/operator/main.ts')),
    section('## kubectl matriarch', PLUGIN_USAGE),
  ].join('\n')
}

function commandSection({ name, command }: (typeof commands)[number]): string {
  const options = Object.entries(command.options)
  const own = Object.fromEntries(options.filter(([, option]) => !isCommon(option)))
  const common = options.filter(([, option]) => isCommon(option)).map(([, { names }]) => code(names[0] ?? ''))
  const help = withoutHelpOption(commandHelp(usageLine(CTL, name, command.arguments), command.description, own))
  const page = section(`### ${name}`, help)
  return common.length === 0 ? page : `${page}\n[Common options](#common-options): ${common.join(', ')}.\n`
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
