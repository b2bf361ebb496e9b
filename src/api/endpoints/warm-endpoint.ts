import { mayBePromoted } from '../../cluster/keys/member.ts'
import { type ClusterView, lockOwner } from '../../cluster/keys/view.ts'
import type { ManualRequest } from '../../cluster/switchover-check.ts'
import { TOP_UP_MS } from '../../ports/warming.ts'
import { type Call, type Handler, withRequestBudget } from '../call.ts'
import { json, jsonText, text } from '../response.ts'

/*
 * With `warm_standbys`, standbys load the primary's hot blocks (those in its shared_buffers), so that they are fast right after a promotion. A
 * top-up is one more round of that just before a switchover.
 */

/** `GET /warm` lists the primary's hot blocks. It has access control, because it makes the primary scan its buffers. */
export const hotBlocks: Handler = async ({ query }, { control }) => {
  const list = await control.warming?.hotList(query.get('urgent') === 'true')
  return list?.kind === 'listed' ? jsonText(200, list.document) : text(409, list?.reason ?? 'warm_standbys is off')
}

/** `POST /warm` makes this standby read those of the primary's hot blocks that its cache lacks. */
export const topUp: Handler = async (_request, { control: { warming } }) => {
  await warming?.topUp()
  const warmth = warming?.warmth
  return warmth ? json(200, { ...warmth }) : text(409, 'this member is not warmed')
}

/** Asks the candidates of a switchover to warm their caches, and ignores failures. Without a named candidate, it asks each member that could win. */
export async function prewarmCandidates(
  view: ClusterView,
  { candidate, site }: ManualRequest,
  call: Call,
): Promise<void> {
  const candidates = view.members.filter((member) =>
    candidate === null
      ? member.name !== lockOwner(view) && mayBePromoted(member) && (!site || member.data.site === site)
      : member.name === candidate,
  )
  const urls = candidates.flatMap(({ data }) => (data.state === 'running' && data.apiUrl ? [data.apiUrl] : []))
  call.log.info(`warming ${candidates.map(({ name }) => name).join(', ')} for at most ${TOP_UP_MS / 1000} s`)
  await withRequestBudget(call, TOP_UP_MS, (budget) =>
    Promise.all(urls.map((url) => call.control.insight.ask(url, { method: 'POST', endpoint: 'warm' }, budget))),
  )
}
