import { execFile } from 'node:child_process'

/** The time limit of a command. It is long, because a busy machine has been seen to delay system commands by more than twenty seconds. */
const LIMIT_MS = 120_000

/** Runs a system command, with optional input such as a script. @throws with the first line of its stderr */
export function command(argv: readonly string[], stdin = ''): Promise<string> {
  const [program = '', ...args] = argv
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, { encoding: 'utf8', timeout: LIMIT_MS }, (error, stdout, stderr) => {
      if (error)
        reject(
          new Error(
            `${argv.join(' ')}: ${stderr.trim().split('\n')[0] || (error.killed ? 'did not end in time' : error.message)}`,
          ),
        )
      else resolve(stdout)
    })
    child.stdin?.on('error', () => {})
    child.stdin?.end(stdin)
  })
}
