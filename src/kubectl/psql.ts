import type { JsonObject } from '../cluster/text/json.ts'
import { listAt, textAt } from '../operator/core/fields.ts'
import { memberKeyOf } from '../operator/core/member-key.ts'
import { type Invocation, memberPods } from './commands.ts'
import { CLUSTERS } from './kubectl.ts'

export interface PsqlRequest {
  /** `undefined`: the leader, or a replica. */
  readonly pod: string | undefined
  readonly isForReplica: boolean
  /** For psql. */
  readonly args: readonly string[]
}

/** Defaults as variables, so that any argument overrides them. The container's home is read-only, and a history would keep passwords. */
const SCRIPT =
  'PGHOST=/run/postgresql PGUSER="$PGUSER_SUPERUSER" PGDATABASE=postgres PSQL_HISTORY=/dev/null exec psql "$@"'

/** @param hasTerminal with a pipe at either end, a terminal in the pod would change the line ends. @returns the exit code of psql */
export async function psql({ kubectl, name }: Invocation, request: PsqlRequest, hasTerminal: boolean): Promise<number> {
  let { pod } = request
  if (pod === undefined) {
    await kubectl.get(CLUSTERS, name)
    pod = chosenPod(name, await memberPods(kubectl, name), request.isForReplica)
  }
  const exec = ['exec', '--stdin', ...(hasTerminal ? ['--tty'] : []), '--container=postgres', pod]
  return kubectl.show([...exec, '--', 'sh', '-c', SCRIPT, 'psql', ...request.args])
}

const LEADING = ['primary', 'master', 'standby_leader']

/** By what the agents write into their pods, which is current also while the operator is down. */
function chosenPod(cluster: string, pods: readonly JsonObject[], isForReplica: boolean): string {
  const roles = isForReplica ? ['replica'] : LEADING
  const fitting = pods.filter(
    (pod) =>
      roles.includes(textAt(memberKeyOf(pod), 'role')) &&
      textAt(memberKeyOf(pod), 'state') === 'running' &&
      textAt(pod, 'metadata', 'deletionTimestamp') === '' &&
      listAt(pod, 'status', 'conditions').some(
        (one) => textAt(one, 'type') === 'Ready' && textAt(one, 'status') === 'True',
      ),
  )
  const [first, ...others] = fitting.map((pod) => textAt(pod, 'metadata', 'name'))
  const advice = `Name a POD, or see why: kubectl matriarch status ${cluster}`
  if (first === undefined) throw new Error(`${cluster} has no ready ${isForReplica ? 'replica' : 'leader'}. ${advice}`)
  // The pod on a lost node keeps its last state for a while.
  if (!isForReplica && others.length > 0)
    throw new Error(`${[first, ...others].join(' and ')} each last reported that they lead. ${advice}`)
  return first
}
