import type { Change } from './cache.ts'

/** This agent's writes that are under way. The watch may report one before its answer arrives, and must not wake the loop for it. */
export class OwnWrites {
  readonly #expected = new Map<string, Set<Expected>>()

  /** @param text `null`: the key is being deleted. @returns a function to call when the answer has arrived */
  begin(key: string, text: string | null): () => void {
    const expected = this.#expected.get(key) ?? new Set()
    const write: Expected = { text }
    expected.add(write)
    this.#expected.set(key, expected)
    return () => {
      expected.delete(write)
      if (expected.size === 0) this.#expected.delete(key)
    }
  }

  explains({ key, to }: Change): boolean {
    return [...(this.#expected.get(key) ?? [])].some((write) => write.text === (to?.text ?? null))
  }
}

interface Expected {
  readonly text: string | null
}
