import { parseJson } from '../cluster/text/json.ts'
import { readSamples } from '../diagnostics/status/views/wal-history.ts'
import { ask } from './ask.ts'
import { DAY_MS } from './journals.ts'
import { currentModel, updateModel } from './model.ts'

const REFRESH_MS = 5_000
const LIMIT_MS = 5_000
/** Once the page has more samples of a member than this, it drops them and fetches that member's history anew, in which old samples are merged. */
const SAMPLES_MAX = 3_000

let readAt = Number.NEGATIVE_INFINITY

/** Fetches the new WAL samples of each member for the dashboard's charts. Those of a member that stops answering are kept. */
export async function followWalHistory(): Promise<void> {
  const { state } = currentModel()
  if (!state || performance.now() - readAt < REFRESH_MS) return
  // This keeps a second fetch from starting while one runs.
  readAt = Number.POSITIVE_INFINITY
  const histories = new Map(currentModel().histories)
  const read = async (member: string): Promise<void> => {
    const before = histories.get(member) ?? []
    const kept = before.length > SAMPLES_MAX ? [] : before
    const since = Math.floor(kept.at(-1)?.at ?? state.at - DAY_MS)
    const path = `dashboard/history?member=${encodeURIComponent(member)}&since=${since}`
    const answer = await ask(path, { limitMs: LIMIT_MS })
    if (answer?.status === 200) histories.set(member, [...kept, ...readSamples(parseJson(answer.text))])
  }
  await Promise.all(state.members.filter(({ hasPage }) => hasPage).map(({ name }) => read(name)))
  readAt = performance.now()
  updateModel({ histories })
}
