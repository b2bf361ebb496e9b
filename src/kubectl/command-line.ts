import { parseArgs } from 'node:util'
import { ordinalOf } from '../operator/core/names.ts'
import { durationMs } from '../operator/core/settings.ts'
import type { PsqlRequest } from './psql.ts'
import type { ReportRequest } from './report/collect.ts'

export const USAGE = `usage: kubectl matriarch COMMAND CLUSTER [options]

commands:
  status CLUSTER              members, what the operator waits for, backups
  promote CLUSTER POD         this member takes over from the leader: [--allow-slot-loss] [--allow-unfit]
  promote CLUSTER --standby   a standby cluster stops following its source, and takes writes
  restart CLUSTER             replace all pods one by one, the leader last
  backup CLUSTER              make a Backup: [--incremental] [--name NAME]
  logs CLUSTER [POD]          what the agents have written: [-f] [--tail 50] [--since 1h] [--previous]
  psql CLUSTER [POD]          psql as the superuser, on the leader by default: [--replica] [-- ARGUMENTS OF PSQL]
  report CLUSTER              write a support bundle without secrets: [-o FILE.tar.gz] [--tail 2000]
                              [--operator-namespace postgres-operator]
  ui                          serve a local page that lists and creates clusters: [--port PORT]
                              [--operator-namespace postgres-operator]

POD is the name of a pod, or its number.

options:
  -n, --namespace NAME, --context NAME, --kubeconfig FILE     as for kubectl
  --timeout 10m               how long to wait for the result: 2m for promote, else 1h
  --no-wait                   do not wait for it
`

type Command =
  | { readonly kind: 'status' | 'restart' | 'promote standby' }
  | { readonly kind: 'ui'; readonly port: number; readonly operatorNamespace: string }
  | { readonly kind: 'promote'; readonly pod: string; readonly allowSlotLoss?: true; readonly allowUnfit?: true }
  | { readonly kind: 'backup'; readonly type: 'full' | 'incremental'; readonly name: string | undefined }
  | { readonly kind: 'logs'; readonly pod: string | undefined; readonly flags: readonly string[] }
  | ({ readonly kind: 'psql' } & PsqlRequest)
  | ({ readonly kind: 'report' } & ReportRequest)

export interface CommandLine {
  readonly command: Command
  /** The name of the cluster. It is empty for the command `ui`. */
  readonly cluster: string
  /** Every call of kubectl gets these flags. */
  readonly flags: readonly string[]
  /** How long the command waits for its result, or `null` if it does not wait. */
  readonly waitMs: number | null
}

const text = { type: 'string' } as const
const flag = { type: 'boolean' } as const
const OPTIONS = {
  namespace: { ...text, short: 'n' },
  context: text,
  kubeconfig: text,
  timeout: text,
  'no-wait': flag,
  standby: flag,
  'allow-slot-loss': flag,
  'allow-unfit': flag,
  incremental: flag,
  name: text,
  follow: { ...flag, short: 'f' },
  tail: text,
  since: text,
  previous: flag,
  port: text,
  replica: flag,
  output: { ...text, short: 'o' },
  'operator-namespace': text,
} as const

const COMMON = ['namespace', 'context', 'kubeconfig']
const WAITING = ['timeout', 'no-wait']
const LOG_OPTIONS = ['follow', 'tail', 'since', 'previous']
const OWN_OPTIONS = new Map<string, readonly string[]>([
  ['status', []],
  ['promote', [...WAITING, 'standby', 'allow-slot-loss', 'allow-unfit']],
  ['restart', WAITING],
  ['backup', [...WAITING, 'incremental', 'name']],
  ['logs', LOG_OPTIONS],
  ['psql', ['replica']],
  ['report', ['output', 'tail', 'operator-namespace']],
  ['ui', ['port', 'operator-namespace']],
])
const WAIT_MAX_MS = 168 * 3_600_000

type Values = ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>['values']

/** @throws with a sentence that says what is wrong in the command line */
export function parseCommandLine(args: readonly string[]): CommandLine {
  const { values, positionals } = parseArgs({ args: [...args], options: OPTIONS, allowPositionals: true })
  // What follows `--` is for psql. `parseArgs` lists those arguments among the positionals, so they are cut off there.
  const forPsql = positionals[0] === 'psql' && args.includes('--') ? args.slice(args.indexOf('--') + 1) : []
  const [verb = '', cluster = '', ...rest] = positionals.slice(0, positionals.length - forPsql.length)
  const ownOptions = OWN_OPTIONS.get(verb)
  if (!ownOptions) throw new Error(`the command is "${verb}": expected ${[...OWN_OPTIONS.keys()].join(', ')}`)
  const unknownOption = Object.keys(values).find((name) => !COMMON.includes(name) && !ownOptions.includes(name))
  if (unknownOption) throw new Error(`${verb} has no option --${unknownOption}`)
  if (verb === 'ui') return uiLine(positionals.slice(1), values)
  if (!/^[a-z][-a-z0-9]*$/.test(cluster))
    throw new Error(`CLUSTER is "${cluster}": expected a name that kubectl get postgresql shows`)
  // A POD that is only a number stands for `CLUSTER-NUMBER`.
  const pod = ['promote', 'logs', 'psql'].includes(verb) ? rest.shift()?.replace(/^\d+$/, `${cluster}-$&`) : undefined
  if (rest.length > 0) throw new Error(`${verb} has no use for ${rest.join(' ')}`)
  if (pod !== undefined && ordinalOf(pod, cluster) < 0)
    throw new Error(`POD is ${pod}: expected a pod such as ${cluster}-0`)
  const waitMs = durationMs(values.timeout ?? (verb === 'promote' ? '2m' : '1h'))
  if (waitMs === null || waitMs > WAIT_MAX_MS)
    throw new Error(`--timeout is ${values.timeout}: expected a duration such as 10m, at most 168h`)
  const waits = ownOptions.includes('timeout') && !values['no-wait']
  return {
    command: verb === 'psql' ? psqlCommand(pod, values, forPsql) : commandOf(verb, pod, values),
    cluster,
    flags: flagsOf(values, COMMON),
    waitMs: waits ? waitMs : null,
  }
}

function uiLine(rest: readonly string[], values: Values): CommandLine {
  const { port = '0' } = values
  if (rest.length > 0) throw new Error(`ui has no use for ${rest.join(' ')}`)
  if (!/^\d{1,5}$/.test(port) || Number(port) > 65535)
    throw new Error(`--port is ${port}: expected a number up to 65535`)
  return {
    command: { kind: 'ui', port: Number(port), operatorNamespace: operatorNamespaceOf(values) },
    cluster: '',
    flags: flagsOf(values, COMMON),
    waitMs: null,
  }
}

function psqlCommand(pod: string | undefined, { replica = false }: Values, args: readonly string[]): Command {
  if (pod !== undefined && replica) throw new Error('psql takes a POD or --replica, not both')
  return { kind: 'psql', pod, isForReplica: replica, args }
}

function reportCommand(values: Values): Command {
  const { output, tail = '2000' } = values
  if (!/^\d{1,5}$/.test(tail)) throw new Error(`--tail is ${tail}: expected a number of lines up to 99999`)
  return { kind: 'report', file: output, tail: Number(tail), operatorNamespace: operatorNamespaceOf(values) }
}

function operatorNamespaceOf({ 'operator-namespace': name = 'postgres-operator' }: Values): string {
  if (!/^[-a-z0-9]{1,63}$/.test(name))
    throw new Error(`--operator-namespace is "${name}": expected the name of a namespace`)
  return name
}

function commandOf(verb: string, pod: string | undefined, values: Values): Command {
  if (verb === 'report') return reportCommand(values)
  if (verb === 'status' || verb === 'restart') return { kind: verb }
  if (verb === 'backup') return { kind: verb, type: values.incremental ? 'incremental' : 'full', name: values.name }
  // Without `--tail`, the last 50 lines are shown, or with `--since` all lines of that time (`-1`).
  if (verb === 'logs')
    return { kind: verb, pod, flags: flagsOf({ tail: values.since ? '-1' : '50', ...values }, LOG_OPTIONS) }
  if ((pod === undefined) === (values.standby === undefined)) throw new Error('promote needs either a POD or --standby')
  if (pod !== undefined)
    return {
      kind: 'promote',
      pod,
      ...(values['allow-slot-loss'] ? { allowSlotLoss: true } : {}),
      ...(values['allow-unfit'] ? { allowUnfit: true } : {}),
    }
  if (values['allow-slot-loss']) throw new Error('--allow-slot-loss needs a POD, not --standby')
  if (values['allow-unfit']) throw new Error('--allow-unfit needs a POD, not --standby')
  return { kind: 'promote standby' }
}

function flagsOf(values: Values, names: readonly string[]): readonly string[] {
  return Object.entries(values).flatMap(([name, value]) => (names.includes(name) ? `--${name}=${value}` : []))
}
