import { memberKeyOf } from '../operator/core/agent-answers.ts'
import { isDeleted, isPodReady, nameOf, type Pod } from '../operator/core/kubernetes.ts'
import { type Invocation, memberPods } from './commands.ts'

export interface PsqlRequest {
  /** The pod to run psql in. If this is `undefined`, the command chooses the leader, or with `isForReplica` a replica. */
  readonly pod: string | undefined
  readonly isForReplica: boolean
  readonly args: readonly string[]
}

/**
 * psql logs in through the Unix socket. The connection defaults are environment variables, so that any argument of psql overrides them. The history
 * is off, because it would keep passwords and the container's home is read-only.
 */
const PSQL =
  'PGHOST=/run/postgresql PGUSER="$PGUSER_SUPERUSER" PGDATABASE=postgres PSQL_HISTORY=/dev/null exec psql "$@"'

/**
 * A `local` rule of `pg_hba` may ask for the superuser's password. It goes into a password file that is already deleted, and not into `PGPASSWORD`,
 * which psql would also send to any other host or for any other user that its arguments name.
 */
const PASSWORD_FILE = [
  String.raw`quoted() { printf %s "$1" | sed 's/[\\:]/\\&/g'; }`,
  'if [ -z "$PGPASSFILE" ] && file=$(mktemp 2>/dev/null || mktemp -p /run/postgresql 2>/dev/null)',
  'then exec 9<>"$file"; rm "$file"; export PGPASSFILE=/proc/self/fd/9',
  String.raw`printf '/run/postgresql:*:*:%s:%s\n' "$(quoted "$PGUSER_SUPERUSER")" "$(quoted "$PGPASSWORD_SUPERUSER")" >&9`,
  'fi',
]

const SCRIPT = [...PASSWORD_FILE, PSQL].join('; ')

/**
 * Runs psql in a pod of the cluster.
 * @param hasTerminal false if the input or output is a pipe, whose line ends a terminal in the pod would change
 * @returns the exit code of psql
 */
export async function psql({ kubectl, name }: Invocation, request: PsqlRequest, hasTerminal: boolean): Promise<number> {
  let { pod } = request
  if (pod === undefined) {
    await kubectl.get('postgresql', name)
    pod = chosenPod(name, await memberPods(kubectl, name), request.isForReplica)
  }
  const exec = ['exec', '--stdin', ...(hasTerminal ? ['--tty'] : []), '--container=postgres', pod]
  return kubectl.show([...exec, '--', 'sh', '-c', SCRIPT, 'psql', ...request.args])
}

const LEADING = ['primary', 'master', 'standby_leader']

/** Chooses by the member keys in the pods, which are current even while the operator is down. */
function chosenPod(cluster: string, pods: readonly Pod[], isForReplica: boolean): string {
  const roles = isForReplica ? ['replica'] : LEADING
  const fitting = pods.filter((pod) => {
    const { role, state } = memberKeyOf(pod)
    return roles.includes(role ?? '') && state === 'running' && !isDeleted(pod) && isPodReady(pod)
  })
  const [first, ...others] = fitting.map(nameOf)
  const advice = `Name a POD, or see why: kubectl matriarch status ${cluster}`
  if (first === undefined) throw new Error(`${cluster} has no ready ${isForReplica ? 'replica' : 'leader'}. ${advice}`)
  // Two pods can claim to lead, because one on a lost node keeps its last state for a while.
  if (!isForReplica && others.length > 0)
    throw new Error(`${[first, ...others].join(' and ')} each last reported that they lead. ${advice}`)
  return first
}
