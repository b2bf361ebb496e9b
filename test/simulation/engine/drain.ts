import v8 from 'node:v8'
import vm from 'node:vm'

/**
 * Runs all promise reactions that are due, to the last, without leaving the current macrotask. That is twenty times
 * cheaper than a turn of the event loop, but V8 offers it only under a flag; `null` where it does not.
 */
export const drainMicrotasks: (() => void) | null = findDrain()

function findDrain(): (() => void) | null {
  try {
    // The flag stays set, because V8 compiles the function when it is called, and again after it has discarded the code.
    v8.setFlagsFromString('--allow-natives-syntax')
    return vm.runInThisContext('() => { %PerformMicrotaskCheckpoint() }') as () => void
  } catch {
    return null
  }
}
