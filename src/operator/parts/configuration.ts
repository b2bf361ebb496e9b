/*
 * The manifest sets part of the dynamic configuration, and a DBA may set more with `edit-config`. So the operator records which values are its own,
 * and changes or removes only those.
 */
import * as v from 'valibot'
import { isVersionBelow } from '../../cluster/keys/member.ts'
import type { MemberProblem } from '../../cluster/reports/member-problem.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { goodItems, read } from '../../cluster/text/schema.ts'
import { FIRST_WITH_DEFAULT_QUORUM } from '../../cluster/version.ts'
import { isState, withoutState } from '../../config/stored-state.ts'
import { asMap } from '../core/kinds/field.ts'
import type { Texts } from '../core/kinds/parts.ts'
import { annotationOf, type Patch } from '../core/kubernetes.ts'
import { recordHolderOf } from '../core/names.ts'
import { dynamicConfiguration } from '../core/objects/pod-environment.ts'
import { done, failed, type Outcome } from '../core/outcome.ts'
import { type ManagedPaths, managedPaths } from '../core/steps/configuration-patch.ts'
import { type RemovalFacts, removalPatch } from '../core/steps/removed-members.ts'
import { followSize, isOnlyRequest, patchWithMode } from '../core/steps/replication.ts'
import { zonesPatch } from '../core/steps/site-zones.ts'
import type { Observation } from '../observation.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

/**
 * These annotations record which values come from the manifest, and when they last changed.
 */
const MANAGED_ANNOTATION = 'matriarch/managed-configuration'
const CHANGED_ANNOTATION = 'matriarch/configuration-changed-ms'
/** This annotation lists the problems that the members had before the last change of the configuration, which may have corrected them. */
const EARLIER_PROBLEMS_ANNOTATION = 'matriarch/earlier-problems'
/** This annotation has the number of members that the default replication was last fitted to. */
const SIZE_ANNOTATION = 'matriarch/replication-size'

/** The default of `loop_wait`. */
const LOOP_WAIT_S = 10
/** An agent needs this long to reload PostgreSQL and to publish the result. */
const PUBLISH_MS = 3000

/** An old manifest with `spec.standby` that is applied again after a promotion must not demote the cluster, because that could lose data. */
const NO_DEMOTION =
  'spec.standby is set, and this cluster takes writes: as a standby it would lose all that its source lacks. Remove the section, or run matriarchctl demote-cluster in a pod'

/** Reads a JSON list of texts. */
const textsIn = (json: string): readonly string[] => read(goodItems(v.string()), parseJson(json)) ?? []

export interface Configured {
  /** Not every agent has had a cycle since the last change, so it is not known yet which members have to restart. */
  readonly isConfigPropagating: boolean
  /** The members' problems, without those that may only be left over from before the last change. */
  readonly problems: readonly MemberProblem[]
  /** A standby is about to become synchronous, which changes no object that the operator watches. */
  readonly isGrowing?: boolean
}

/** Makes the dynamic configuration follow the manifest. */
export async function reconcileDynamicConfig(
  { api, clock, log, manifest, settings, budget }: Omit<ReconcileScope, 'recent'>,
  seen: Pick<Observation, 'agent' | 'configuration' | 'problems' | 'pods' | 'members'>,
): Promise<Outcome<Configured>> {
  const { agent, configuration, problems, pods } = seen
  // Without an agent to ask there is nothing to do. If the agent has shown no configuration, its state counts as not settled yet.
  if (!agent || !configuration) return done({ isConfigPropagating: agent !== null, problems: [] })
  if (manifest.spec.standby && takesWrites(configuration)) return failed(NO_DEMOTION)
  const { namespace, name } = manifest
  const reference = recordHolderOf(manifest)
  const found = await api.get(reference, budget)
  if (found.kind !== 'done') return failed(found.failure)
  const recorded = (key: string): string => annotationOf(found.object, key)
  const managed = textsIn(recorded(MANAGED_ANNOTATION)).filter((path) => !isState(textsIn(path)))
  const recordManaged = (paths: ManagedPaths, more: Patch<Texts>): Promise<string | null> =>
    api.annotate(reference, { [MANAGED_ANNOTATION]: JSON.stringify(paths), ...more }, budget)
  const configure = (change: JsonObject): Promise<string | null> => {
    log.info(`${namespace}/${name}: the configuration changes: ${Object.keys(change).join(', ')}`)
    return agent.configure(change, { signal: budget.signal }).then(
      () => null,
      (error: unknown) => `configuration: ${errorText(error)}`,
    )
  }
  // A manifest that was copied from `show-config` may have the agents' state, which the operator must not hold in place.
  const wanted = withoutState(dynamicConfiguration(manifest, settings))
  const paths = managedPaths(wanted)
  // The patch sets the manifest's values, and removes those that the manifest has set earlier (`managed`) and no longer has.
  const facts = { wanted, configuration, members: seen.members ?? [] }
  const patch = patchWithMode(facts, managed)
  // This follows an upgrade of the operator, which must not make every cluster look as if it were being updated.
  if (patch !== null && isOnlyRequest(patch)) {
    const trouble = await configure(patch)
    return trouble === null ? done({ isConfigPropagating: false, isGrowing: true, problems }) : failed(trouble)
  }
  if (patch !== null) {
    // The annotation is written before the configuration, so that an operator which is killed in between still knows that these values are its own.
    const failure = await recordManaged([...new Set([...managed, ...paths])], {
      [CHANGED_ANNOTATION]: String(clock.wallMs()),
      [EARLIER_PROBLEMS_ANNOTATION]: JSON.stringify([...new Set(problems.map(({ text }) => text))]),
    })
    const trouble = failure ?? (await configure(patch))
    return trouble === null ? done({ isConfigPropagating: true, problems: [] }) : failed(trouble)
  }
  // The dynamic configuration also tells the agents in which availability zone each member's node is.
  const zones = zonesPatch(configuration, wanted, pods)
  // A failure is only logged: the cluster works without the zones, and NodesHealthy reports a standby in the leader's zone.
  if (zones !== null)
    await agent.configure(zones, { signal: budget.signal }).catch((error: unknown) => {
      log.warning(`${namespace}/${name}: the agents have not learnt the zones of their nodes: ${errorText(error)}`)
    })
  const changedMs = Number(recorded(CHANGED_ANNOTATION))
  const recordedSize = Number(recorded(SIZE_ANNOTATION)) || null
  const areAgentsCurrent = !pods.some(({ agentVersion }) => isVersionBelow(agentVersion, FIRST_WITH_DEFAULT_QUORUM))
  const sizeFacts = { ...facts, instances: manifest.spec.instances, areAgentsCurrent, recorded: recordedSize }
  const { patch: fitted, size, isGrowing } = followSize(sizeFacts)
  // The size is recorded after its patch, so that an operator which is killed in between repeats the patch. A value that is no longer the manifest's
  // is released before, or the next reconcile would remove it.
  const isReleased = JSON.stringify(paths) === JSON.stringify(managed)
  const failure =
    (isReleased ? null : await recordManaged(paths, {})) ??
    (fitted && (await configure(fitted))) ??
    (size === recordedSize
      ? null
      : await recordManaged(paths, { [SIZE_ANNOTATION]: size === null ? null : String(size) }))
  const loopWait = configuration['loop_wait']
  const cycleMs = 1000 * (typeof loopWait === 'number' ? loopWait : LOOP_WAIT_S)
  const isConfigPropagating = Math.abs(clock.wallMs() - changedMs) < cycleMs + PUBLISH_MS
  const earlier = isConfigPropagating ? textsIn(recorded(EARLIER_PROBLEMS_ANNOTATION)) : []
  if (failure !== null) return failed(failure)
  return done({ isConfigPropagating, isGrowing, problems: problems.filter(({ text }) => !earlier.includes(text)) })
}

/** Tells whether this is the configuration of a primary cluster, not of a standby cluster. It is false for a new cluster, which has none yet. */
export function takesWrites(configuration: JsonObject): boolean {
  const follows = ['host', 'restore_command'].some((key) => asMap(configuration['standby_cluster'])[key])
  return Object.keys(configuration).length > 0 && !follows
}

/**
 * Tells the agents through `removed_members` which members a scale-down removes, so that they raise no alarm for them. Call this before the
 * scaling step, so that the agents know of a removal before the pod ends. A failure is only logged, because the scaling works without that setting.
 * @returns false if it has to be tried again
 */
export async function announceRemovals(
  { log, manifest, budget }: Pick<ReconcileScope, 'log' | 'manifest' | 'budget'>,
  { agent, configuration, pods, listed }: Pick<Observation, 'agent' | 'configuration' | 'pods' | 'listed'>,
  { replicas, step }: Pick<RemovalFacts, 'replicas' | 'step'>,
): Promise<boolean> {
  if (!agent) return true
  if (!configuration) return false
  const { namespace, name: cluster, spec } = manifest
  const known = [...pods.map(({ name }) => name), ...(listed ?? []).map(({ member }) => member)]
  const patch = removalPatch({ cluster, wanted: spec.instances, replicas, step, known, configuration })
  if (patch === null) return true
  try {
    await agent.configure(patch, { signal: budget.signal })
    return true
  } catch (error) {
    log.warning(`${namespace}/${cluster}: the agents have not learnt which members are removed: ${errorText(error)}`)
    return false
  }
}
