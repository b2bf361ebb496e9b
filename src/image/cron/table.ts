import { type Cron, parseCron } from '../../cluster/settings/cron.ts'
import { shortForm, textForm } from '../../cluster/text/values.ts'
import { withoutPasswords } from '../../cluster/text/without-passwords.ts'
import { parseYaml } from '../../config/yaml/yaml.ts'

export interface CronJob {
  /** The log uses this name, because the command may contain a password. */
  readonly name: string
  /** It is `null` for `@reboot`. */
  readonly schedule: Cron | null
  readonly command: string
  readonly input: string
  /** These come from the assignments above the job's line. */
  readonly env: Readonly<Record<string, string>>
}

export interface CronTable {
  readonly jobs: readonly CronJob[]
  /** One line for each entry that is left out. They are logged at each start, and stop neither the other jobs nor PostgreSQL. */
  readonly problems: readonly string[]
}

const EXAMPLE = '["0 3 * * * vacuumdb --all"]'
const ASSIGNMENT = /^([A-Za-z_]\w*)\s*=\s*(?:"(.*)"|'(.*)'|(.*))$/
const JOB = /^(@\S+|(?:\S+\s+){4}\S+)\s+(.+)$/

/** Reads `CRONTAB`, which is a YAML list of the lines of a user's crontab(5). */
export function parseCrontab(text: string): CronTable {
  const parsed = parseYaml(text)
  const entries = parsed.kind === 'error' ? text : (parsed.value ?? [])
  if (!Array.isArray(entries))
    return {
      jobs: [],
      problems: [`CRONTAB: expected a list in YAML, such as ${EXAMPLE}, got ${shown(text)}. No job runs`],
    }
  const jobs: CronJob[] = []
  const problems: string[] = []
  let env: CronJob['env'] = {}
  for (const [index, entry] of entries.entries()) {
    const refuse = (expected: string, got: string): void =>
      void problems.push(`CRONTAB, entry ${index + 1}: expected ${expected}, got ${shown(got)}. It does not run`)
    if (typeof entry !== 'string') {
      refuse('a text in quotes', textForm(entry))
      continue
    }
    for (const line of entry.split('\n').map((one) => one.trim())) {
      if (line === '' || line.startsWith('#')) continue
      const [, variable, ...values] = ASSIGNMENT.exec(line) ?? []
      const [, when = '', rest = ''] = JOB.exec(line) ?? []
      const schedule = parseCron(when)
      if (variable !== undefined) env = { ...env, [variable]: values.join('') }
      else if (schedule || when === '@reboot')
        jobs.push({ name: `CRONTAB, entry ${index + 1} (${when})`, schedule, ...commandAndInput(rest), env })
      else refuse('a cron schedule that comes due, of five fields or like @daily, and then a command', line)
    }
  }
  return { jobs, problems }
}

/** The first `%` ends the command, and each further one is a line end of its input. `\%` is a percent sign. */
function commandAndInput(text: string): Pick<CronJob, 'command' | 'input'> {
  const [command = '', ...lines] = text.split(/(?<!\\)%/).map((part) => part.replaceAll('\\%', '%'))
  return { command, input: lines.join('\n').replace(/(?<=[^\n])$/, '\n') }
}

/**
 * Returns the part of an entry that an error may show: the five fields of a schedule, or the name in an assignment. The rest may contain a
 * password.
 */
function shown(text: string): string {
  const words = text.slice(0, 1000).trim().split(/\s+/)
  const start = withoutPasswords(words.slice(0, 5).join(' ')).replace(/=.*/, '=***')
  return shortForm(words.length > 5 ? `${start} …` : start)
}
