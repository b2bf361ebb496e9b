import { budgetOf } from '../ports/clock.ts'
import type { Reference } from './api.ts'
import { keepCertificates } from './certificates/certificates.ts'
import { deletionAwaits } from './core/deletion-guard.ts'
import { stepEvent } from './core/events.ts'
import { textAt, valueAt } from './core/fields.ts'
import { parseManifest } from './core/manifest/parse-manifest.ts'
import { withinPolicy } from './core/manifest/policy.ts'
import { refusedFields } from './core/manifest/refused-fields.ts'
import { isInWindow } from './core/manifest/windows.ts'
import { labelsOf, podCount } from './core/names.ts'
import { access } from './core/objects/access.ts'
import { budgets } from './core/objects/budgets.ts'
import { services } from './core/objects/services.ts'
import { clusterStatus, deletingStatus, failedStatus, invalidStatus, waitsFor } from './core/status.ts'
import { otherStore } from './core/steps/other-store.ts'
import { nextStep, type RolloutStep } from './core/steps/rollout.ts'
import { keepDatabases } from './databases.ts'
import { observe } from './observation.ts'
import { prepareOrigin } from './origin/origin.ts'
import { configure } from './parts/configuration.ts'
import type { Look } from './parts/look.ts'
import { applyObjects, takenName } from './parts/objects.ts'
import { keepPoolers } from './parts/poolers.ts'
import { RecentWork } from './parts/recent-work.ts'
import { Report } from './parts/report.ts'
import { answerSwitchover } from './parts/requested-switchover.ts'
import { rotatePasswords } from './parts/rotation.ts'
import { serveRunningMembers } from './parts/running-members.ts'
import { keepStatefulSet } from './parts/stateful-set.ts'
import { perform } from './parts/step.ts'
import { noteStoppedSize, readStoppedSize } from './parts/stopped-size.ts'
import { keepFinalizer, remove } from './removal.ts'
import { agentPassword, passwords } from './secrets.ts'
import { readStore } from './store.ts'
import { keepVersion, withVersionOfData } from './upgrade/upgrade.ts'
import { growVolumes } from './volumes.ts'

type Deps = Pick<Look, 'api' | 'clock' | 'log' | 'settings'>

const NO_IMAGE = 'no image is named: set docker_image in the settings of the operator, or spec.dockerImage'

/** For everything that one look at a cluster asks of others, a switchover included. */
const LOOK_MS = 120_000
/** Until the next look while something is under way. */
const SOON_MS = 2000
/** Until the next look after a failure. */
const RETRY_MS = 9000

/** Makes one cluster as its manifest says. Each call looks at everything anew and takes at most one step that members notice. */
export class Reconciler {
  readonly #deps: Deps
  readonly #recent: RecentWork

  constructor(deps: Deps) {
    this.#deps = deps
    this.#recent = new RecentWork(deps.clock)
  }

  /** @returns when to look again, in milliseconds; `null`: when something changes */
  async look(reference: Reference, signal: AbortSignal): Promise<number | null> {
    const { api, clock, log, settings } = this.#deps
    const scope = { ...this.#deps, recent: this.#recent, budget: budgetOf(clock, LOOK_MS, signal) }
    const found = await api.get(reference, scope.budget)
    if (found.kind === 'absent') return null
    if (found.kind !== 'done') {
      log.warning(`${reference.namespace}/${reference.name}: ${found.reason}`)
      return RETRY_MS
    }
    const { object } = found
    const report = new Report(scope, object)
    // A manifest with a mistake can be deleted too. A protected cluster is looked after as before.
    if (textAt(object, 'metadata', 'deletionTimestamp') !== '' && deletionAwaits(object, settings).length === 0) {
      const obstacle = await remove(scope, object)
      if (obstacle === null) return null
      await report.tell(() => deletingStatus(obstacle))
      return SOON_MS
    }
    const read = parseManifest(object, settings)
    const parsed = read.kind === 'manifest' ? withinPolicy(read.manifest, settings) : read
    const generation = Number(valueAt(object, 'metadata', 'generation'))
    if (parsed.kind === 'invalid') {
      await report.tell((previous, now) => invalidStatus({ generation, previous }, parsed.problems, now))
      return (await serveRunningMembers(scope, object, report)) ? null : RETRY_MS
    }
    const outcome =
      (await keepFinalizer(scope, object)) ??
      (await make({ ...scope, manifest: parsed.manifest }, report, textAt(object, 'status', 'majorVersion')))
    if (typeof outcome !== 'string') return outcome
    await report.tell((previous, now) => failedStatus({ generation, previous }, outcome, now))
    await serveRunningMembers(scope, object, report)
    return RETRY_MS
  }
}

/**
 * Everything that the cluster consists of, and then the next step for its members.
 * @param lastVersion the major version that was last seen running
 * @returns when to look again; as text: why the look has ended early
 */
async function make(look: Look, report: Report, lastVersion: string): Promise<number | null | string> {
  const { api, manifest, settings, budget } = look
  const { namespace, name, spec } = manifest
  if (settings.docker_image === '' && spec.image === null) return NO_IMAGE
  const store = (await takenName(look)) ?? (await readStore(look))
  if (typeof store === 'string') return store
  const lacking = await prepareOrigin(look, store)
  if (lacking !== null) return lacking
  const [known, agents, certificates, pods] = await Promise.all([
    passwords(api, manifest, settings, budget),
    agentPassword(look),
    keepCertificates(look),
    api.list({ apiVersion: 'v1', kind: 'Pod' }, namespace, labelsOf(manifest, settings), budget),
  ])
  if (typeof known === 'string') return known
  if (typeof agents === 'string') return agents
  if (typeof pods === 'string') return pods
  const obstacle = certificates ?? otherStore(pods.items, settings)
  if (obstacle !== null) return obstacle
  const stoppedWith = pods.items.length === 0 && spec.instances > 0 ? await readStoppedSize(look) : 0
  if (typeof stoppedWith === 'string') return stoppedWith
  const size = Math.max(spec.instances, stoppedWith)
  const [trouble] = await applyObjects(look, [
    ...access(manifest, settings, Math.max(size, podCount(pods.items, name))),
    ...services(manifest, settings),
    ...budgets(manifest, settings),
  ])
  if (trouble !== undefined) return trouble
  const set = await keepStatefulSet(
    { ...look, manifest: withVersionOfData(manifest, store, lastVersion) },
    pods.items,
    size,
  )
  if (typeof set === 'string') return set
  const seen = await observe(look, { pods: pods.items, revision: set.revision, password: agents.password })
  if (await answerSwitchover(api, manifest, seen, budget)) return SOON_MS
  const configured = await configure(look, seen)
  const volumes = await growVolumes(look, seen.pods)
  const databases = await keepDatabases(look, seen, known)
  const { poolers, failures: ofPoolers } = await keepPoolers(look)
  const isSpreading = typeof configured === 'string' || configured.isSpreading
  const refused = isSpreading ? [] : refusedFields(manifest, seen.problems)
  const usual: RolloutStep =
    set.revision === null
      ? { kind: 'wait', reason: 'Kubernetes has not looked at the new template yet' }
      : nextStep({
          ...seen,
          wanted: spec.instances,
          replicas: set.replicas,
          stoppedWith,
          isSynchronous: spec.patroni.dynamic['synchronous_mode'] !== false,
          isInWindow: isInWindow(spec.windows, look.clock.wallMs()),
          isSpreading,
        })
  const upgrade = await keepVersion(look, { store, seen, step: usual, passwords: known })
  const { step, majorVersion, previousMajorVersion } = upgrade
  const failures = [configured, volumes.failure, databases, ...ofPoolers, upgrade.failure, ...refused].filter(
    (one) => typeof one === 'string',
  )
  const facts = { ...seen, majorVersion, manifest, step, failures, poolers, volumeSize: volumes.size }
  // Before the step: a switchover is answered when it is over.
  await report.tell(
    (previous, now) => ({ ...clusterStatus({ ...facts, previous }, now), previousMajorVersion }),
    stepEvent(step),
  )
  const isStop = step.kind === 'scale' && step.to === 0
  const failure = (isStop ? await noteStoppedSize(look, set.replicas) : null) ?? (await perform(look, step, seen))
  if (failure !== null) {
    await report.tell((previous, now) => failedStatus({ generation: manifest.generation, previous }, failure, now))
  }
  if (failure !== null || failures.length > 0) return RETRY_MS
  if (waitsFor(facts) !== null) return SOON_MS
  // Only in a cluster that is well, so that a new password works at once.
  const rotated = await rotatePasswords(look)
  return typeof rotated === 'string' ? rotated : rotated ? 0 : null
}
