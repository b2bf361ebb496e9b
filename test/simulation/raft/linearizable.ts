/** One operation on one register, as a client saw it. If `returnedAt` is infinite, it may have taken effect at any time after its call. */
export interface Operation {
  readonly kind: 'write' | 'read' | 'compare-and-set'
  readonly invokedAt: number
  returnedAt: number
  /** Write: the value. Read: what was seen. Compare-and-set: what was expected. `null`: no value. */
  value: string | null
  /** For a compare-and-set: the new value. */
  readonly next: string | null
  /** For a compare-and-set: whether the value was replaced. `null`: the outcome is unknown. */
  succeeded: boolean | null
}

/** A search with more steps is abandoned, and the verdict on the history is unclear. */
const STEPS_MAX = 500_000

/**
 * Whether some order of the operations explains all answers, with each operation taking effect between its call and its return. This is the
 * algorithm of Wing and Gong, with Lowe's cache of visited states. The register begins without a value.
 */
export function isLinearizable(history: readonly Operation[]): 'yes' | 'no' | 'unclear' {
  // A read that was never answered says nothing about the register.
  const operations = history.filter((one) => !(one.kind === 'read' && one.returnedAt === Number.POSITIVE_INFINITY))
  operations.sort((a, b) => a.invokedAt - b.invokedAt)
  const done = operations.map(() => false)
  const seen = new Set<string>()
  let steps = 0

  /**
   * Tries to order the remaining operations, starting from the register's value `state`. @param first all operations before this index are ordered
   */
  const search = (first: number, state: string | null): boolean => {
    let from = first
    while (done[from]) from += 1
    let earliestReturn = Number.POSITIVE_INFINITY
    const ahead: number[] = []
    for (let i = from; i < operations.length; i += 1) {
      const { invokedAt, returnedAt } = operations[i] as Operation
      // The operations are sorted by their calls, so none of the rest can return earlier.
      if (invokedAt > earliestReturn) break
      if (done[i]) ahead.push(i)
      else earliestReturn = Math.min(earliestReturn, returnedAt)
    }
    // Only unanswered operations are left, and they need not have happened.
    if (earliestReturn === Number.POSITIVE_INFINITY) return true
    const key = `${from}|${ahead.join(',')}|${state}`
    if (seen.has(key)) return false
    seen.add(key)
    for (let i = from; i < operations.length; i += 1) {
      const operation = operations[i] as Operation
      if (operation.invokedAt > earliestReturn) break
      const after = done[i] ? undefined : effect(operation, state)
      if (after === undefined) continue
      steps += 1
      if (steps > STEPS_MAX) throw new TooLong()
      done[i] = true
      if (search(from, after)) return true
      done[i] = false
    }
    return false
  }
  try {
    return search(0, null) ? 'yes' : 'no'
  } catch (error) {
    if (error instanceof TooLong) return 'unclear'
    throw error
  }
}

class TooLong extends Error {}

/** @returns the register's value after the operation, or `undefined` if the operation's result is impossible when the value is `state` */
function effect({ kind, value, next, succeeded }: Operation, state: string | null): string | null | undefined {
  switch (kind) {
    case 'write':
      return value
    case 'read':
      return state === value ? state : undefined
    case 'compare-and-set': {
      const holds = state === value
      if (succeeded !== null && holds !== succeeded) return undefined
      return holds ? next : state
    }
  }
}
