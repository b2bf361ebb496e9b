import type { Change } from './cache.ts'

export interface OwnWrite {
  readonly key: string
  /** `null`: the key is being deleted. */
  readonly text: string | null
}

/** This agent's writes that are under way. The watch may report one before its answer arrives, and must not wake the loop for it. */
export class OwnWrites {
  readonly #underWay = new Set<readonly OwnWrite[]>()

  during<T>(writes: readonly OwnWrite[], send: () => Promise<T>): Promise<T> {
    this.#underWay.add(writes)
    return send().finally(() => this.#underWay.delete(writes))
  }

  explains({ key, newValue }: Change): boolean {
    return [...this.#underWay].flat().some((write) => write.key === key && write.text === (newValue?.text ?? null))
  }
}
