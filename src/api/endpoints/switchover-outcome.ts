// Watches the DCS after a switchover or failover request was written, until the new leader takes writes or the request has failed.

import { type ClusterView, lockOwner } from '../../cluster/keys/view.ts'
import { type ManualRequest, requestProgress, statusUnknown } from '../../cluster/switchover-check.ts'
import { whyNoWrites } from '../../cluster/switchover-writes.ts'
import { isObject } from '../../cluster/text/json.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import { Notifier } from '../../ports/news.ts'
import { type Call, settingsOf, withRequestBudget } from '../call.ts'
import { type ApiResponse, text } from '../response.ts'

/** Without a watch event the view is read again after this time, because a watch may have broken silently. */
const READ_AGAIN_MS = 2_000
/** The new leader is polled, because the DCS does not show the moment when it takes writes. */
const FIRST_POLL_MS = 30
const POLL_MAX_MS = 1_000

/**
 * Follows the request in the DCS until it is decided, and reads the view at every change (spec rest-api.md 13.3). Once the new leader has the lock,
 * it polls that leader until it takes writes, quickly at first.
 */
export async function awaitOutcome(
  request: ManualRequest,
  leaderBefore: string | null,
  changes: DcsChanges,
  call: Call,
): Promise<ApiResponse> {
  const { clock, control, status } = call
  const limitSeconds = 2 * Math.max(10, Math.round(status.settings.loopWaitMs / 1000))
  const since = clock.now()
  const deadline = later(since, limitSeconds * 1000)
  const begunMs = clock.wallMs()
  let waitMs = READ_AGAIN_MS
  let noWritesWarning: string | null = null
  while (!call.signal.aborted) {
    const leftMs = elapsedMs(clock.now(), deadline)
    if (leftMs <= 0) break
    await changes.next(Math.min(leftMs, waitMs))
    const readMs = Math.max(1, elapsedMs(clock.now(), deadline))
    const view = await withRequestBudget(call, Math.min(readMs, status.settings.retryTimeoutMs), (budget) =>
      control.loadView(budget),
    )
    const progress = view ? requestProgress(view, request, leaderBefore) : null
    if (view && progress?.kind === 'succeeded') {
      const because = await whyNoWrites(view, settingsOf(view, status), request.action, async (apiUrl, endpoint) => {
        const askMs = Math.min(Math.max(1, elapsedMs(clock.now(), deadline)), POLL_MAX_MS)
        const reply = await withRequestBudget(call, askMs, (budget) =>
          control.insight.ask(apiUrl, { method: 'GET', endpoint }, budget),
        )
        return reply.kind === 'silent' ? null : reply
      })
      if (because === null) return text(200, progress.text)
      waitMs = noWritesWarning === null ? FIRST_POLL_MS : Math.min(waitMs * 1.3, POLL_MAX_MS)
      noWritesWarning = `${lockOwner(view)} has the leader lock and takes no writes yet: ${because}`
    }
    if (progress?.kind === 'failed') return text(503, `${progress.text}${refusalSuffix(call, begunMs, view)}`)
  }
  // What the switchover still waits for goes only into the log, because programs match the text of the answer.
  if (noWritesWarning !== null) call.log.warning(noWritesWarning)
  // The wait can be shorter than its limit, because an agent that stops ends it early.
  const waitedSeconds = Math.min(limitSeconds, Math.round(elapsedMs(since, clock.now()) / 1000))
  return text(503, statusUnknown(request.action, waitedSeconds))
}

/** Finds why the leader refused the switchover or failover, in this member's journal or else in the DCS. */
function refusalSuffix({ control }: Call, sinceMs: number, view: ClusterView | null): string {
  const steps = control.journal?.(sinceMs).flatMap(({ entries }) => entries) ?? []
  const dismissed = steps.findLast(({ what, at }) => what === 'dismiss request' && at >= sinceMs)
  const because = isObject(dismissed?.detail) ? dismissed.detail['because'] : view?.failover?.refusal
  return typeof because === 'string' ? `. ${because}` : ''
}

/** Lets a caller wait for changes in the DCS. Several changes between two waits count as one. */
export class DcsChanges {
  readonly #signal: AbortSignal
  readonly #notifier: Notifier
  #hasUnread = false
  readonly close: () => void

  constructor({ clock, control, signal }: Call) {
    this.#signal = signal
    this.#notifier = new Notifier(clock)
    this.close = control.dcs.onChange(() => {
      this.#hasUnread = true
      this.#notifier.notifyAll()
    })
  }

  /** Resolves at the next change, at once if there was one since the last call, or after `limitMs`. */
  async next(limitMs: number): Promise<void> {
    if (!this.#hasUnread) await this.#notifier.next(limitMs, this.#signal)
    this.#hasUnread = false
  }
}
