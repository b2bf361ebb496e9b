import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Exit, type Program, signalAll, startProgram } from '../processes.ts'

/** What a container has in addition to the file system of this machine. */
export interface Image {
  /** The file system of a real image, in place of this machine's. */
  readonly root?: string
  readonly env: Readonly<Record<string, string>>
  /** Folders of this machine, by their place in the container. */
  readonly folders: Readonly<Record<string, string>>
  /** The command that runs if the pod names none. */
  readonly entry?: readonly string[]
  /** A script that root runs first in the new file system, to create users and folders. */
  readonly setUp: string
}

export interface ContainerOptions {
  readonly image: Image
  /** The network namespace of its pod. */
  readonly namespace: string
  readonly hostname: string
  /** The container's own folder, which is created if it is missing. */
  readonly folder: string
  readonly logFile: string
  readonly command: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly user: number
  readonly group: number
  readonly moreGroups?: readonly number[]
  /** Only what is mounted can be written to. */
  readonly isReadOnly: boolean
  /** Folders of this machine, by where they are mounted. */
  readonly mounts: Readonly<Record<string, string>>
}

/**
 * Gives the container an overlay over this machine's file system. Its writes are in memory and vanish with it.
 * The sockets, temporary files and processes of this machine are hidden.
 */
const INSIDE = `set -e
  trap 'exit 143' TERM
  folder=$1 hostname=$2 user=$3 group=$4 access=$5 lower=$6 groups=$7
  mount --make-rprivate /
  mount -t tmpfs -o mode=755 container "$folder/root"
  cd "$folder/root"
  mkdir changes work all
  mount -t overlay -o "lowerdir=$lower,upperdir=$PWD/changes,workdir=$PWD/work" container all
  cd all
  hostname "$hostname"
  mount --rbind /dev dev
  mount -t tmpfs -o mode=1777 container dev/shm
  mount -t proc proc proc
  mount -t tmpfs -o mode=755 container run
  mount -t tmpfs -o mode=1777 container tmp
  while read -r from to; do
    chroot . mkdir -p "$to"
    # Some of them are links, such as /var/run.
    mount --bind "$from" ".$(chroot . realpath "$to")"
  done < "$folder/mounts"
  chroot . sh -e < "$folder/set-up"
  mount -o "remount,bind,$access" .
  for own in run tmp; do grep -q " /$own$" "$folder/mounts" || mount -o "remount,bind,$access" $own; done
  exec env -i sh -c '
    set -a; . "$1"; set +a; root=$2 user=$3 group=$4 groups=$5; shift 5
    exec chroot "$root" setpriv --reuid "$user" --regid "$group" "$groups" "$@"
  ' sh "$folder/environment" "$PWD" "$user" "$group" "$groups"`

/** One container without a container engine: namespaces, and the command as the first process in them. Needs root. */
export class Container {
  readonly startedAt = performance.now()
  readonly #program: Program

  private constructor(program: Program) {
    this.#program = program
  }

  /** @throws when its first process cannot be started; what fails later is in the log file */
  static async start(options: ContainerOptions): Promise<Container> {
    const { image, namespace, hostname, folder, user, group, command } = options
    mkdirSync(join(folder, 'root'), { recursive: true })
    // A folder is mounted before those inside of it.
    const mounts = Object.entries({ ...image.folders, ...options.mounts }).sort(([a], [b]) => a.length - b.length)
    const env = Object.entries({ ...image.env, HOSTNAME: hostname, ...options.env })
    writeFileSync(join(folder, 'mounts'), mounts.map(([to, from]) => `${from} ${to}\n`).join(''))
    writeFileSync(join(folder, 'set-up'), image.setUp)
    // The variables are not passed as arguments, which every user of this machine can read.
    const environment = env.map(([name, value]) => `${name}=${quoted(value)}\n`).join('')
    writeFileSync(join(folder, 'environment'), environment, { mode: 0o600 })
    const separate = ['unshare', '--mount', '--uts', '--ipc', '--pid', '--fork', '--kill-child']
    const script = `${INSIDE} ${command.map(quoted).join(' ')}`
    const inside = [
      'sh',
      '-c',
      script,
      'sh',
      folder,
      hostname,
      String(user),
      String(group),
      options.isReadOnly ? 'ro' : 'rw',
      image.root ?? '/',
      options.moreGroups ? `--groups=${options.moreGroups.join()}` : '--clear-groups',
    ]
    const argv = ['nsenter', `--net=/run/netns/${namespace}`, ...separate, ...inside]
    const env0 = { PATH: process.env['PATH'] ?? '' }
    return new Container(
      await startProgram(argv, { logFile: options.logFile, cwd: folder, user: null, env: env0, bareEnv: true }),
    )
  }

  get exit(): Exit | null {
    return this.#program.exit()
  }

  get ended(): Promise<Exit> {
    return this.#program.ended
  }

  /** The PID of the container's first process as seen from outside, or `null` if there is none. */
  get firstProcess(): number | null {
    const { pid } = this.#program
    try {
      return Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ')[0]) || null
    } catch {
      return null
    }
  }

  /** Signals only the first process. When that ends, all others do. */
  signal(signal: NodeJS.Signals): void {
    const { firstProcess } = this
    if (firstProcess !== null) signalAll([firstProcess], signal)
  }

  /** Runs a command in the container, as `kubectl exec` does. Returns its output, or `null` if it fails or times out. */
  run(command: readonly string[], limitMs: number): Promise<string | null> {
    const { firstProcess } = this
    if (firstProcess === null) return Promise.resolve(null)
    return new Promise((resolve) => {
      const args = ['--target', String(firstProcess), '--all', '--root', ...command]
      const options = {
        timeout: limitMs,
        killSignal: 'SIGKILL',
        encoding: 'utf8',
        env: environmentOf(firstProcess),
      } as const
      execFile('nsenter', args, options, (error, stdout) => resolve(error ? null : stdout))
    })
  }
}

function environmentOf(pid: number): NodeJS.ProcessEnv {
  const entries = readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0').filter(Boolean)
  return Object.fromEntries(entries.map((entry) => [entry.split('=', 1)[0], entry.slice(entry.indexOf('=') + 1)]))
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`
}
