import { type JsonObject, parseJson } from '../cluster/json.ts'
import { type Budget, budgetOf, type Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { type ApiOutcome, type KubernetesApi, type Reference, referenceOf } from './api.ts'
import { listAt, mapAt, textAt, valueAt } from './core/fields.ts'
import type { Manifest } from './core/manifest/manifest.ts'
import { parseManifest } from './core/manifest/parse-manifest.ts'
import { access } from './core/objects/access.ts'
import { budgets } from './core/objects/budgets.ts'
import { applianceConfiguration, dynamicConfiguration } from './core/objects/pod-environment.ts'
import { services } from './core/objects/services.ts'
import { statefulSet } from './core/objects/stateful-set.ts'
import type { Settings } from './core/settings.ts'
import { clusterStatus, invalidStatus } from './core/status.ts'
import { configurationPatch, managedPaths } from './core/steps/configuration-patch.ts'
import { nextRestart } from './core/steps/restart-order.ts'
import { nextStep, type RolloutStep } from './core/steps/rollout.ts'
import { syncDatabases } from './databases.ts'
import { agentAt, type Observation, observe, waitingMembers } from './observation.ts'
import { FINALIZER, remove } from './removal.ts'
import { passwords } from './secrets.ts'
import { growVolumes } from './volumes.ts'

interface Deps {
  readonly api: KubernetesApi
  readonly clock: Clock
  readonly log: Log
  readonly settings: Settings
}

/** On the StatefulSet: the values of the dynamic configuration that come from the manifest. */
const MANAGED = 'matriarch/managed-configuration'

const NO_IMAGE = 'no image is named: set docker_image in the settings of the operator, or spec.dockerImage'

/** For everything that one look at a cluster asks of others, a switchover included. */
const LOOK_MS = 120_000
/** Until the next look while something is under way. */
const SOON_MS = 3000

/** Makes one cluster as its manifest says. Each call looks at everything anew and takes at most one step that members notice. */
export class Reconciler {
  readonly #deps: Deps

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** @returns when to look again, in milliseconds; `null`: when something changes */
  async look(reference: Reference, signal: AbortSignal): Promise<number | null> {
    const { api, clock, log, settings } = this.#deps
    const budget = budgetOf(clock, LOOK_MS, signal)
    const found = await api.get(reference, budget)
    if (found.kind === 'absent') return null
    if (found.kind !== 'done') return this.#later(reference, found.reason)
    const previous = mapAt(found.object, 'status')
    const parsed = parseManifest(found.object)
    if (parsed.kind === 'invalid') {
      const problems = parsed.problems.map(({ key, message }) => `${key} ${message}`)
      log.error(`${reference.namespace}/${reference.name} is left as it is: ${problems.join('; ')}`)
      await this.#tell(reference, previous, invalidStatus(parsed.problems, previous, this.#now()), budget)
      return null
    }
    const { manifest } = parsed
    if (manifest.isDeleted) {
      const obstacle = await remove(this.#deps, manifest, budget)
      return obstacle === null ? null : this.#later(reference, obstacle)
    }
    if (settings.enable_finalizers && !manifest.finalizers.includes(FINALIZER)) {
      const finalizers = [...manifest.finalizers, FINALIZER]
      await api.merge(reference, { metadata: { finalizers } }, budget)
    }
    const { step, seen, failures, changed } = await this.#make(manifest, budget)
    const facts = { manifest, members: seen?.members ?? null, step, failures, previous }
    await this.#tell(reference, previous, clusterStatus(facts, this.#now()), budget)
    const failure = failures[0]
    if (failure !== undefined) return this.#later(reference, failure)
    if (step.kind !== 'nothing') return SOON_MS
    // Each agent finds out in its next cycle whether PostgreSQL has to restart for that.
    return changed ? cycleMs(seen) + SOON_MS : null
  }

  /** Everything that the cluster consists of, and then the next step for its members. */
  async #make(manifest: Manifest, budget: Budget): Promise<Made> {
    const { api, settings } = this.#deps
    if (settings.docker_image === '' && manifest.spec.image === null) return failed(NO_IMAGE)
    const known = await passwords(api, manifest, settings, budget)
    if (typeof known === 'string') return failed(known)
    const wanted = [
      ...access(manifest.namespace, settings),
      ...services(manifest, settings),
      ...budgets(manifest, settings),
    ]
    for (const object of wanted) {
      const trouble = troubleOf(object, await api.apply(object, budget))
      if (trouble !== null) return failed(trouble)
    }
    const set = await this.#statefulSet(manifest, null, budget)
    if (typeof set === 'string') return failed(set)
    const seen = await observe(api, manifest, settings, set.revision, budget)
    if (typeof seen === 'string') return failed(seen)
    const configured = await this.#configure(manifest, seen, set, budget)
    const failures = [
      await growVolumes(api, manifest, seen.pods, budget),
      typeof configured === 'string' ? configured : null,
      await this.#databases(manifest, seen, known),
    ].filter((failure) => failure !== null)
    const step: RolloutStep =
      set.revision === null
        ? { kind: 'wait', reason: 'Kubernetes has not looked at the new template yet' }
        : nextStep({
            wanted: manifest.spec.instances,
            replicas: set.replicas,
            pods: seen.pods,
            members: seen.members,
            isSynchronous: manifest.spec.patroni.dynamic['synchronous_mode'] !== false,
          })
    const failure = await this.#perform(step, manifest, seen, budget)
    return { step, seen, failures: failure === null ? failures : [...failures, failure], changed: configured === true }
  }

  /** @param replicas `null`: as many as there are */
  async #statefulSet(manifest: Manifest, replicas: number | null, budget: Budget): Promise<StatefulSetState | string> {
    const { api, settings, log } = this.#deps
    const { namespace, name, spec } = manifest
    const reference = { apiVersion: 'apps/v1', kind: 'StatefulSet', namespace, name }
    const existing = await api.get(reference, budget)
    if (existing.kind === 'unknown' || existing.kind === 'refused') return `StatefulSet ${name}: ${existing.reason}`
    const before = existing.kind === 'done' ? existing.object : null
    const wanted = statefulSet(manifest, settings, {
      replicas: replicas ?? (before ? replicasOf(before) : spec.instances),
      firstConfiguration: firstConfiguration(before, applianceConfiguration(manifest, settings)),
    })
    let applied = await api.apply(wanted, budget)
    if (applied.kind === 'refused' && applied.status === 422 && before) {
      // Some fields can only be set at the beginning. The pods go on, and belong to the new object.
      log.info(`StatefulSet ${name} is made anew, its pods stay: ${applied.reason}`)
      await api.delete(reference, budget, { orphan: true })
      applied = await api.apply(wanted, budget)
    }
    const trouble = troubleOf(wanted, applied)
    if (trouble !== null || applied.kind !== 'done') return trouble ?? ''
    const { object } = applied
    const isSeen = valueAt(object, 'status', 'observedGeneration') === valueAt(object, 'metadata', 'generation')
    const managed = parseJson(textAt(object, 'metadata', 'annotations', MANAGED)) ?? []
    return {
      reference,
      replicas: replicasOf(object),
      revision: isSeen ? textAt(object, 'status', 'updateRevision') : null,
      managed: listAt(managed).filter((path) => typeof path === 'string'),
    }
  }

  /** The dynamic configuration follows the manifest; what needs a restart gets one, the leader last. @returns whether something changed; what went wrong, as text */
  async #configure(
    manifest: Manifest,
    { agent, configuration, members, pods }: Observation,
    { reference, managed }: StatefulSetState,
    budget: Budget,
  ): Promise<boolean | string> {
    const { api, settings, log } = this.#deps
    if (!agent || !configuration || !members) return false
    const wanted = dynamicConfiguration(manifest, settings)
    const patch = configurationPatch(configuration, wanted, managed)
    const now = JSON.stringify(managedPaths(wanted))
    try {
      if (patch !== null) {
        log.info(`${manifest.name}: the configuration changes: ${Object.keys(patch).join(', ')}`)
        await agent.configure(patch, { signal: budget.signal })
      }
      if (now !== JSON.stringify(managed)) {
        await api.merge(reference, { metadata: { annotations: { [MANAGED]: now } } }, budget)
      }
      const next = nextRestart(waitingMembers(await agent.cluster({ signal: budget.signal })))
      const pod = pods.find(({ name }) => name === next?.name)
      if (pod && !pod.isEnding) {
        log.info(`${manifest.name}: PostgreSQL of ${pod.name} restarts for changed parameters`)
        await agentAt(pod.ip).restart({ restart_pending: true }, { signal: budget.signal })
      }
      return patch !== null || next !== undefined
    } catch (error) {
      return `configuration: ${messageOf(error)}`
    }
  }

  async #databases(
    manifest: Manifest,
    { leaderIp, members }: Observation,
    known: ReadonlyMap<string, string>,
  ): Promise<string | null> {
    const { settings, log } = this.#deps
    const isReady = members?.some(({ isLeader, isHealthy }) => isLeader && isHealthy) === true
    if (!isReady || leaderIp === null || manifest.spec.standby || !settings.enable_database_access) return null
    const user = settings.super_username
    try {
      const changed = await syncDatabases(manifest, { host: leaderIp, user, password: known.get(user) ?? '' }, known)
      if (changed > 0) log.info(`${manifest.name}: ${changed} changes to users and databases`)
      return null
    } catch (error) {
      return `users and databases: ${messageOf(error)}`
    }
  }

  async #perform(step: RolloutStep, manifest: Manifest, seen: Observation, budget: Budget): Promise<string | null> {
    const { api, log } = this.#deps
    const { namespace, name } = manifest
    switch (step.kind) {
      case 'nothing':
      case 'wait':
        return null
      case 'scale': {
        log.info(`${name}: the number of pods becomes ${step.to}`)
        const scaled = await this.#statefulSet(manifest, step.to, budget)
        return typeof scaled === 'string' ? scaled : null
      }
      case 'replace': {
        log.info(`${name}: pod ${step.pod.name} is replaced: ${step.reason}`)
        const pod = { apiVersion: 'v1', kind: 'Pod', namespace, name: step.pod.name }
        const outcome = await api.delete(pod, budget, { uid: step.pod.uid })
        return outcome.kind === 'refused' || outcome.kind === 'unknown' ? `pod ${pod.name}: ${outcome.reason}` : null
      }
      case 'switchover': {
        log.info(`${name}: ${step.to} takes over from ${step.from}: ${step.reason}`)
        try {
          await seen.agent?.switchover({ leader: step.from, candidate: step.to }, { signal: budget.signal })
          return null
        } catch (error) {
          return `switchover: ${messageOf(error)}`
        }
      }
    }
  }

  async #tell(reference: Reference, previous: JsonObject, status: JsonObject, budget: Budget): Promise<void> {
    if (JSON.stringify(previous) === JSON.stringify(status)) return
    const outcome = await this.#deps.api.merge(reference, { status }, budget, 'status')
    if (outcome.kind === 'refused' || outcome.kind === 'unknown') {
      this.#deps.log.warning(`The status of ${reference.name} cannot be written: ${outcome.reason}`)
    }
  }

  #later({ namespace, name }: Reference, reason: string): number {
    this.#deps.log.warning(`${namespace}/${name}: ${reason}`)
    return SOON_MS * 3
  }

  #now(): string {
    return new Date(this.#deps.clock.wallMs()).toISOString().replace(/\.\d+Z$/, 'Z')
  }
}

interface Made {
  readonly step: RolloutStep
  readonly seen: Observation | null
  readonly failures: readonly string[]
  /** The dynamic configuration, or a server that has restarted for it. */
  readonly changed: boolean
}

function failed(reason: string): Made {
  return { step: { kind: 'nothing' }, seen: null, failures: [reason], changed: false }
}

const LOOP_WAIT_S = 10

function cycleMs(seen: Observation | null): number {
  const loopWait = valueAt(seen?.configuration ?? undefined, 'loop_wait')
  return 1000 * (typeof loopWait === 'number' ? loopWait : LOOP_WAIT_S)
}

interface StatefulSetState {
  readonly reference: Reference
  readonly replicas: number
  /** Of the template: pods with another one are outdated. `null`: Kubernetes has not looked at it yet. */
  readonly revision: string | null
  readonly managed: readonly string[]
}

/**
 * The part for the first start stays as the pods got it: a change of it would replace them all, and change nothing in a cluster that
 * exists.
 */
function firstConfiguration(before: JsonObject | null, wanted: JsonObject): string {
  const containers = listAt(before ?? undefined, 'spec', 'template', 'spec', 'containers')
  const entry = containers.flatMap((one) => listAt(one, 'env')).find((one) => textAt(one, 'name') === CONFIGURATION)
  const bootstrap = valueAt(parseJson(textAt(entry, 'value')), 'bootstrap')
  return JSON.stringify(bootstrap === undefined ? wanted : { ...wanted, bootstrap })
}

const CONFIGURATION = 'SPILO_CONFIGURATION'

function replicasOf(object: JsonObject): number {
  const replicas = valueAt(object, 'spec', 'replicas')
  return typeof replicas === 'number' ? replicas : 0
}

function troubleOf(object: JsonObject, outcome: ApiOutcome): string | null {
  if (outcome.kind === 'done') return null
  const { kind, name } = referenceOf(object)
  return `${kind} ${name}: ${outcome.kind === 'absent' ? 'there is no such kind or namespace' : outcome.reason}`
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
