/** How a step of a reconcile has ended. A step without a value returns only what went wrong, or `null`. */
export type Outcome<T> = { readonly kind: 'done'; readonly value: T } | Failed

/** `reason` appears in the cluster's status. */
interface Failed {
  readonly kind: 'failed'
  readonly reason: string
}

export const done = <T>(value: T): Outcome<T> => ({ kind: 'done', value })
export const failed = (reason: string): Failed => ({ kind: 'failed', reason })

export function failureOf(outcome: Outcome<unknown>): string | null {
  return outcome.kind === 'failed' ? outcome.reason : null
}
