/*
 * Collects the raw material of the support bundle of `kubectl matriarch report`. Secrets are read so that their values can be masked in everything
 * else.
 */
import { isObject, type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { asMap } from '../../operator/core/kinds/field.ts'
import type { Container } from '../../operator/core/kinds/parts.ts'
import {
  type AnyObject,
  containerStatusesOf,
  itemsOf,
  type Kind,
  type Kinds,
  nameOf,
  namespaceOf,
  type Pod,
  pluralOf,
  serverStatusOf,
} from '../../operator/core/kubernetes.ts'
import { poolerName } from '../../operator/core/names.ts'
import { type Kubectl, resourceOf } from '../kubectl.ts'

export interface ReportRequest {
  /** The path of the report. If this is `undefined`, the file gets a name with the current time. */
  readonly file: string | undefined
  /** The report has this many lines of each log. With 0 it has neither `logs/` nor `matriarchctl/`. */
  readonly tail: number
  readonly operatorNamespace: string
}

/** Nothing in here is redacted yet. */
export interface Collected {
  /** The key is the name of the objects' file in the report. */
  readonly objects: ReadonlyMap<string, readonly JsonObject[]>
  readonly texts: ReadonlyMap<string, string>
  /** The ConfigMaps that pods refer to. They are read only so that their values can be masked in the rest of the report. */
  readonly configMaps: readonly JsonObject[]
  /** What could not be read, and why. */
  readonly gaps: readonly string[]
}

const LABELLED_KINDS = [
  'StatefulSet',
  'Deployment',
  'Service',
  'Endpoints',
  'ConfigMap',
  'PersistentVolumeClaim',
  'PodDisruptionBudget',
  'CronJob',
  'NetworkPolicy',
  'ServiceAccount',
] as const
const DIAGNOSES = [['status'], ['doctor'], ['why', '--since=7d'], ['history']] as const
const CALLS_AT_ONCE = 4

/**
 * Reads everything about one cluster: its manifest and status, pods and other objects, DCS keys, Backups and Events, and the operator's pods and
 * settings. Only its manifest must be readable, because a report is needed most when little works.
 */
export class Collector {
  readonly #kubectl: Pick<Kubectl, 'get' | 'capture'>
  readonly #name: string
  readonly #request: ReportRequest
  readonly #objects = new Map<string, readonly JsonObject[]>()
  readonly #texts = new Map<string, string>()
  readonly #gaps: string[] = []

  constructor(kubectl: Pick<Kubectl, 'get' | 'capture'>, name: string, request: ReportRequest) {
    this.#kubectl = kubectl
    this.#name = name
    this.#request = request
  }

  async collect(): Promise<Collected> {
    const cluster = await this.#kubectl.get('postgresql', this.#name)
    this.#objects.set('postgresql', [cluster])
    const { pods, selector } = await this.#readObjects()
    const { configMaps, isComplete } = await this.#readSecrets(selector)
    const operators = await this.#readOperator()
    if (!isComplete)
      this.#gaps.push(
        'logs and diagnoses are left out: without the Secrets and ConfigMaps of the pods, their values cannot be removed. Check the messages in events and statuses for them',
      )
    else if (this.#request.tail > 0) await this.#readTexts(pods, operators, namespaceOf(cluster))
    return { objects: this.#objects, texts: this.#texts, configMaps, gaps: this.#gaps }
  }

  async #readObjects(): Promise<{ readonly pods: readonly Pod[]; readonly selector: string }> {
    const name = this.#name
    // The cluster's label depends on the operator's settings, so it is taken from the StatefulSet's selector.
    const [set] = (await this.#list('StatefulSet', [name])) ?? []
    const labels = Object.entries(set?.spec?.selector?.matchLabels ?? {}).filter(([, value]) => value === name)
    const selector = `--selector=${labels[0]?.[0] ?? 'cluster-name'}=${name}`
    const poolers = `--selector=connection-pooler in (${poolerName(name, 'primary')},${poolerName(name, 'replica')})`
    const found = await Promise.all([selector, poolers].map((one) => this.#list('Pod', [one])))
    const pods = [...new Map(found.flatMap((some) => some ?? []).map((pod) => [nameOf(pod), pod])).values()]
    this.#objects.set('pods', pods)
    await inParallel(LABELLED_KINDS, async (kind) => {
      // The data of ConfigMaps are dropped. Agents keep their keys in annotations, so any data are a user's and may hold anything.
      const objects = (await this.#list(kind, [selector]))?.map(
        ({ data: _data, binaryData: _binary, ...rest }: JsonObject) => rest,
      )
      this.#objects.set(pluralOf(kind), objects ?? [])
    })
    for (const kind of ['Backup', 'ScheduledBackup'] as const) {
      const own = (await this.#list(kind, []))?.filter((one) => one.spec?.cluster?.name === name)
      this.#objects.set(pluralOf(kind), own ?? [])
    }
    const names = new Set([...this.#objects.values()].flat().map(nameOf))
    const events = (await this.#list('Event', []))?.filter((one) => names.has(one.involvedObject?.name ?? ''))
    this.#objects.set('events', events ?? [])
    return { pods, selector }
  }

  /**
   * Reads only the cluster's own Secrets, and those that its objects refer to. If one cannot be read, its values cannot be masked, so the report
   * leaves out `logs/` and `matriarchctl/`.
   */
  async #readSecrets(selector: string): Promise<{ configMaps: readonly JsonObject[]; isComplete: boolean }> {
    const all = [...this.#objects.values()].flat()
    const named = (kind: 'Secret' | 'ConfigMap', pattern: RegExp): Promise<readonly JsonObject[] | null> => {
      const names = [...new Set(all.flatMap((one) => references(one, '', pattern)))]
      return names.length === 0 ? Promise.resolve([]) : this.#list(kind, names)
    }
    const [own, used, configMaps] = await Promise.all([
      this.#list('Secret', [selector]),
      named('Secret', /secret(KeyRef|Ref|s)?\.name$|secret(Name)?$/i),
      named('ConfigMap', /configMap(KeyRef|Ref)\.name$/),
    ])
    const secrets = new Map([...(own ?? []), ...(used ?? [])].map((one) => [nameOf(one), one]))
    this.#objects.set('secrets', [...secrets.values()])
    return { configMaps: configMaps ?? [], isComplete: ![own, used, configMaps].includes(null) }
  }

  /** @returns the operator's pods */
  async #readOperator(): Promise<readonly Pod[]> {
    const { operatorNamespace } = this.#request
    const all = await this.#list('Pod', [`--namespace=${operatorNamespace}`])
    const pods = (all ?? []).filter((pod) => operatorContainer(pod) !== undefined)
    if (all && pods.length === 0)
      this.#gaps.push(`no operator runs in the namespace ${operatorNamespace}: name its own with --operator-namespace`)
    const variables = operatorContainer(pods[0])?.env ?? []
    // Each of these variables of the operator names an object with its settings, as NAME or NAMESPACE/NAME.
    const settings = await Promise.all(
      Object.entries({
        CONFIG_MAP_NAME: 'ConfigMap',
        POSTGRES_OPERATOR_CONFIGURATION_OBJECT: 'OperatorConfiguration',
      } as const).map(async ([variable, kind]) => {
        const entry = variables.find((one) => one.name === variable)
        const [name = '', namespace = operatorNamespace] = (entry?.value ?? '').split('/').toReversed()
        return (OBJECT_NAME.test(name) && (await this.#list(kind, [name, `--namespace=${namespace}`]))) || []
      }),
    )
    this.#objects.set('operator', [...pods, ...settings.flat()])
    return pods
  }

  async #readTexts(pods: readonly Pod[], operators: readonly Pod[], namespace: string): Promise<void> {
    const tail = `--tail=${this.#request.tail}`
    await inParallel([...pods, ...operators].flatMap(logsOf), async ({ pod, path, args }) => {
      const { out, complaint } = await this.#kubectl.capture(['logs', nameOf(pod), ...args, tail, namespaceFlag(pod)])
      if (complaint !== null) this.#gaps.push(`${path}: ${complaint}`)
      else this.#texts.set(path, operators.includes(pod) ? linesAbout(`${namespace}/${this.#name}`, out) : out)
    })
    // Any agent can report on the whole cluster.
    const member = pods.find((pod) => serverStatusOf(pod)?.state?.running)
    if (!member) return void this.#gaps.push('matriarchctl: no member runs')
    // The commands run one by one, because they share the database container's memory limit.
    for (const args of DIAGNOSES) {
      const exec = ['exec', nameOf(member), '--container=postgres', '--', 'matriarchctl', ...args]
      // A non-zero exit code is no failure, because it reports the cluster's health.
      const { out, complaint } = await this.#kubectl.capture(exec)
      if (out === '' && complaint !== null) return void this.#gaps.push(`matriarchctl ${args[0]}: ${complaint}`)
      this.#texts.set(`matriarchctl/${args[0]}.txt`, out)
    }
  }

  /** @returns `null` if the objects cannot be read; the reason is added to `gaps` */
  async #list<K extends Kind>(kind: K, args: readonly string[]): Promise<readonly Kinds[K][] | null> {
    const resource = resourceOf(kind)
    const { out, complaint } = await this.#kubectl.capture([
      'get',
      resource,
      ...args,
      '--ignore-not-found',
      '--output=json',
    ])
    const found = out.trim() === '' ? { items: [] } : parseJson(out)
    // The report has each status as it is stored, with any damage.
    if (complaint === null && isObject(found)) return itemsOf(found) as readonly Kinds[K][]
    this.#gaps.push(`${resource}: ${complaint ?? 'kubectl printed no JSON'}`)
    return null
  }
}

/** Names are checked against this pattern, which also keeps a text from a manifest from becoming an option of kubectl. */
const OBJECT_NAME = /^[a-z0-9][-.a-z0-9]{0,252}$/

const namespaceFlag = (object: AnyObject): string => `--namespace=${namespaceOf(object)}`

/** Collects the object names at matching paths, such as `.spec.env.valueFrom.secretKeyRef.name`. */
function references(value: Json, path: string, pattern: RegExp): readonly string[] {
  if (typeof value === 'string') return pattern.test(path) && OBJECT_NAME.test(value) ? [value] : []
  if (Array.isArray(value)) return (value as readonly Json[]).flatMap((one) => references(one, path, pattern))
  // Parameters and annotations have keys of the user's choice, which could look like references.
  const entries = Object.entries(asMap(value)).filter(([key]) => !/^parameters$|annotations$/i.test(key))
  return entries.flatMap(([key, one]) => references(one, `${path}.${key}`, pattern))
}

function operatorContainer(pod: Pod | undefined): Container | undefined {
  return pod?.spec?.containers?.find((one) =>
    /matriarch","operator"/.test(JSON.stringify([...(one.command ?? []), ...(one.args ?? [])])),
  )
}

/** Lists the log of each container that has started, and that of its run before the last restart. */
function logsOf(pod: Pod): readonly { pod: Pod; path: string; args: readonly string[] }[] {
  const statuses = containerStatusesOf(pod)
  return statuses.flatMap((status) => {
    const [path, container] = [`logs/${nameOf(pod)}/${status.name}`, `--container=${status.name}`]
    const isWaiting = status.state?.waiting !== undefined
    const hasEnded = status.lastState?.terminated !== undefined
    return [
      ...(isWaiting ? [] : [{ pod, path: `${path}.log`, args: [container] }]),
      ...(hasEnded ? [{ pod, path: `${path}.previous.log`, args: [container, '--previous'] }] : []),
    ]
  })
}

/** Drops the operator's log lines about other clusters, which are not this user's to send. Such lines begin with `NAMESPACE/NAME`. */
function linesAbout(cluster: string, log: string): string {
  // An indented line belongs to the entry before it. An entry stays if it names this cluster or none.
  return log
    .split(/(?<=\n)(?![ \t])/)
    .filter((line) => [undefined, cluster].includes(/: (?:Backups of )?([-a-z0-9]+\/[-.a-z0-9]+)[: ]/.exec(line)?.[1]))
    .join('')
}

async function inParallel<T>(items: readonly T[], work: (item: T) => Promise<unknown>): Promise<void> {
  const left = items.values()
  const worker = async (): Promise<void> => {
    for (const item of left) await work(item)
  }
  await Promise.all(Array.from({ length: CALLS_AT_ONCE }, worker))
}
