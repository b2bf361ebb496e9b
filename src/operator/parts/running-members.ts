import type { JsonObject } from '../../cluster/json.ts'
import { parseBool } from '../../cluster/values.ts'
import { inPlaceRecordOf, isOver } from '../../upgrade/core/in-place/record.ts'
import { referenceOf } from '../api.ts'
import { stepEvent } from '../core/events.ts'
import { mapAt } from '../core/fields.ts'
import { FieldReader } from '../core/manifest/reader.ts'
import { isInWindow, readWindows } from '../core/manifest/windows.ts'
import { agentsSecret, labelsOf } from '../core/names.ts'
import { membersStatus } from '../core/status.ts'
import { drainStep, type RolloutStep } from '../core/steps/rollout.ts'
import { mayGoOn } from '../core/upgrade/verdict.ts'
import { type Observation, observe } from '../observation.ts'
import { secretData, secretReference } from '../secrets.ts'
import type { Look } from './look.ts'
import type { Report } from './report.ts'
import { answerSwitchover } from './requested-switchover.ts'
import { perform } from './step.ts'

/**
 * What the members need even while their manifest cannot be carried out: a true status, and a switchover for a drain or on request.
 * @param object of the kind `postgresql`
 * @returns whether nothing is left to do
 */
export async function serveRunningMembers(
  { api, clock, log, settings, budget }: Omit<Look, 'manifest'>,
  object: JsonObject,
  report: Report,
): Promise<boolean> {
  const { namespace, name } = referenceOf(object)
  const annotations = new FieldReader(mapAt(object, 'metadata'), 'metadata').textMap('annotations') ?? {}
  const manifest = { namespace, name, annotations }
  const secret = await api.get(secretReference(manifest, agentsSecret(name)), budget)
  if (secret.kind !== 'done') return secret.kind === 'absent'
  const pods = await api.list({ apiVersion: 'v1', kind: 'Pod' }, namespace, labelsOf(manifest, settings), budget)
  if (typeof pods === 'string') return false
  if (pods.items.length === 0) return true
  const { password = '' } = secretData(secret.object)
  const seen = await observe({ api, manifest, budget }, { pods: pods.items, revision: null, password })
  if (await answerSwitchover(api, manifest, seen, budget)) return false
  const windows = settings.enable_maintenance_windows ? readWindows(new FieldReader(mapAt(object, 'spec'), 'spec')) : []
  const step = stepOf(seen, isInWindow(windows, clock.wallMs()))
  await report.tell(
    (previous, now) => membersStatus({ ...seen, step }, seen.pods.length, previous, now),
    stepEvent(step),
  )
  const failure = await perform({ api, manifest, budget }, step, seen)
  if (failure !== null) log.warning(`${namespace}/${name}: ${failure}`)
  return seen.members?.every(({ isHealthy }) => isHealthy) === true && !seen.pods.some(({ mustMove }) => mustMove)
}

/** By the configuration that is in force. */
function stepOf(seen: Observation, isInWindow: boolean): RolloutStep {
  const { configuration, pods } = seen
  if (!configuration) return { kind: 'nothing' }
  const isSynchronous = parseBool(configuration['synchronous_mode'] ?? false) !== false
  const step = drainStep({ ...seen, isSynchronous, isInWindow })
  const record = inPlaceRecordOf(configuration)
  return !record || isOver(record) || mayGoOn(step, record, pods.length) ? step : { kind: 'nothing' }
}
