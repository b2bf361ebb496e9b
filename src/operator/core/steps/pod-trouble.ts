/** Finds out from a pod's status why it does not run, so that the cluster's status can quote the reason. */

import type { ContainerStatus } from '../kinds/parts.ts'
import { containerStatusesOf, type Pod } from '../kubernetes.ts'

const TEXT_MAX = 300

/** Quotes Kubernetes' reason for not running a pod, such as no node with room or a missing image. It returns `null` if there is none. */
export function podTrouble(pod: Pod): string | null {
  const reasonText = (state?: { readonly reason?: string; readonly message?: string }): string =>
    [state?.reason, state?.message].filter(Boolean).join(': ').slice(0, TEXT_MAX)
  const unscheduled = (pod.status?.conditions ?? []).filter(
    (one) => one.type === 'PodScheduled' && one.status === 'False',
  )
  const waiting = containerStatusesOf(pod).map((one) => crashOf(one) ?? reasonText(one.state?.waiting))
  return [...unscheduled.map(reasonText), ...waiting].find(Boolean) ?? null
}

/** Describes the crash of a container that has ended and does not run, or has only just been restarted. */
export function presentCrash(pod: Pod, nowMs: number): string | null {
  return containerStatusesOf(pod).map(crashOf).find(Boolean) ?? recentCrash(pod, nowMs)
}

/** A kubelet reports a crash loop as `terminated` and `waiting` in turn. Both get one text, because each new text would cause an Event. */
function crashOf(container: ContainerStatus): string | null {
  const ending = container.state?.terminated
  if (ending && ending.exitCode !== 0) return crashText(container, ending)
  const last = container.lastState?.terminated
  const isBackingOff = container.state?.waiting?.reason === 'CrashLoopBackOff'
  return last && isBackingOff ? crashText(container, last) : null
}

/** A restarted container has to run for this long before it counts as working. */
const STABLE_AFTER_MS = 30_000

/** Describes the crash of a container that has only just been restarted. Between two crashes its pod is ready and shows no error. */
export function recentCrash(pod: Pod, nowMs: number): string | null {
  const crashed = containerStatusesOf(pod).find(
    (one) => one.lastState?.terminated && nowMs - Date.parse(one.state?.running?.startedAt ?? '') < STABLE_AFTER_MS,
  )
  return crashed ? crashText(crashed, crashed.lastState?.terminated) : null
}

function crashText(container: ContainerStatus, ending: NonNullable<ContainerStatus['state']>['terminated']): string {
  const how = [ending?.reason, `exit code ${ending?.exitCode}`].filter(Boolean).join(', ')
  const error = lastError(ending?.message ?? '')
  return `container ${container.name} has ended (${how})${error && `: ${error}`}`
}

/** Picks the error of initdb, PostgreSQL or the image from the end of a container's log, or else the last line. */
function lastError(log: string): string {
  const lines = log.trim().split('\n').toReversed()
  // PgBouncer's own FATAL line does not name the parameter.
  const ofPooler = lines.find((one) => one.includes('unknown parameter: pgbouncer/'))
  // After initdb has failed, the agent's last lines only say that it gives up.
  const ofInitdb = /\binitdb(?: failed|: error): .*/.exec(log)?.[0]
  const line =
    ofPooler ??
    ofInitdb?.replace('initdb: error:', 'initdb failed:') ??
    lines.find((one) => /\b(FATAL|PANIC)\b|^matriarch image:.*expected/.test(one)) ??
    lines[0] ??
    ''
  // The timestamp is cut off, because a status that differs after each crash would cause an Event each time.
  return line.replace(/^.*?\b(?=(FATAL|PANIC|CRITICAL|ERROR)\b)/, '').slice(0, TEXT_MAX)
}
