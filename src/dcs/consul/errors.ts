import { type Meaning, usualMeaning } from '../../http/gateway.ts'

/** Interprets Consul's error texts, because its status codes do not tell the errors apart (spec dcs.md 3.4). */

export function answerText({ status, body }: { readonly status: number; readonly body: string }): string {
  return `Consul answered ${status} ${body.slice(0, 200).trim()}`
}

/** Searches the whole text, because a Consul client agent puts one or more `rpc error making call: ` before the server's error. */
export function isInvalidSession(text: string): boolean {
  return /invalid session(?! ttl)/i.test(text)
}

/** @returns the server's minimum session TTL, if the answer refuses a shorter one */
export function leastTtlMs(text: string): number | null {
  const [, least] = /Invalid Session TTL.*between \[([^=]+)=/i.exec(text) ?? []
  return least === undefined ? null : durationMs(least)
}

/** Whether the request is settled by this answer, or may be retried on another server. */
export function meaningOf(answer: Parameters<typeof usualMeaning>[0] & { readonly body: string }): Meaning {
  return isAboutRequest(answer.body) ? 'settled' : usualMeaning(answer)
}

/** Whether an answer with status 500 blames the request. Any other answer with that status comes from a server without a leader or a quorum. */
function isAboutRequest(body: string): boolean {
  return isInvalidSession(body) || /Invalid Session TTL/i.test(body) || /Permission denied|ACL not found/i.test(body)
}

const UNITS: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1 }

/** Parses a duration as Go prints it, such as `1m30s`, `13.5s` or `1ms`. Any other text gives 0. */
export function durationMs(text: string): number {
  let sum = 0
  for (const [, number, unit] of text.matchAll(/([\d.]+)(ms|h|m|s)/g)) sum += Number(number) * (UNITS[unit ?? ''] ?? 0)
  return sum
}
