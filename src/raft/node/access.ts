import type { Budget } from '../../ports/clock.ts'
import type { Command, Result } from '../kv/command.ts'
import type { KeyValue } from '../kv/history.ts'

export type SubmitOutcome =
  | { readonly kind: 'result'; readonly result: Result }
  /** The command may have been carried out, or may be later. A retry under the same request number cannot run it twice. */
  | { readonly kind: 'unknown'; readonly reason: string }

export type ReadOutcome =
  | { readonly kind: 'keys'; readonly keys: readonly KeyValue[] }
  | { readonly kind: 'unknown'; readonly reason: string }

/** A member and an outside client both reach the keys of a group through this interface. */
export interface KeyAccess {
  /** Carries out a command, trying again until the budget ends. */
  submit(command: Command, budget: Budget): Promise<SubmitOutcome>
  /** Reads all keys with this prefix. The read is linearizable. */
  read(prefix: string, budget: Budget): Promise<ReadOutcome>
}
