import { type Command, type CommandEntry, choice, defineCommand, text, word } from '../cli/command.ts'
import { type CompletedCommand, completionScript } from '../completion.ts'
import { clusterName, readSnapshot } from '../dcs/reading.ts'
import { allTargets } from '../dcs/snapshot.ts'
import { withLimit } from '../poll.ts'
import type { Session } from '../session.ts'

/** The time limit for reading names from the DCS. It is short, because the user is waiting at the shell prompt. */
const NAMES_MS = 2000

/** Builds the `completion` command, which a shell's startup file runs, as in `source <(matriarchctl completion bash)`. */
export function completionOf(entries: Readonly<Record<string, CommandEntry>>): Command {
  return defineCommand({
    description:
      'Print the completion script of a shell. bash: source <(matriarchctl completion bash); zsh: the same; fish: matriarchctl completion fish | source.',
    arguments: { shell: word(['bash', 'zsh', 'fish']) },
    options: {
      names: choice(
        '--names',
        ['clusters', 'members'],
        'What the scripts ask: print names, or nothing in case of an error',
      ),
      cluster: text('--cluster', 'With --names members: of this cluster'),
    },
    async run(session, { shell }, { names, cluster }) {
      if (names !== null) {
        const found = names === 'clusters' ? [session.config.scope ?? ''] : await memberNames(session, cluster)
        session.terminal.write(found.map((name) => (name === '' ? '' : `${name}\n`)).join(''))
        return
      }
      const commands = Object.entries(entries).map(async ([name, entry]): Promise<CompletedCommand> => {
        const { default: command } = await entry.load()
        const options = Object.values(command.options)
        const metavars = Object.values(command.arguments).map(({ metavar }) => metavar)
        const takes = { cluster: metavars.some(isCluster), members: metavars.includes('MEMBER_NAMES') }
        return { name, summary: entry.summary, options, words: metavars.flatMap(choicesIn), takes }
      })
      session.terminal.write(completionScript(shell, session.program, await Promise.all(commands)))
    },
  })
}

/** Errors are swallowed, because their messages would garble the line that the shell completes. */
async function memberNames(session: Session, cluster: string | null): Promise<readonly string[]> {
  const names = withLimit(session, NAMES_MS, async ({ signal }) => {
    const hurried = { ...session, signal }
    return allTargets(await readSnapshot(hurried, clusterName(hurried, cluster || null), null)).map(({ name }) => name)
  })
  return names.catch(() => [])
}

const isCluster = (metavar: string): boolean => metavar === 'CLUSTER_NAME' || metavar === 'CLUSTER_NAMES'

/** Reads the choices from a metavar such as `{restart|switchover}`. */
function choicesIn(metavar: string): readonly string[] {
  return /^\{.*\}$/.test(metavar) ? metavar.slice(1, -1).split('|') : []
}
