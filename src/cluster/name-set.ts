/**
 * A set of member names that compare without regard to case, as PostgreSQL compares application names. Immutable;
 * each name keeps the spelling it came with first.
 */
export class NameSet {
  /** The keys are the names in lower case. */
  readonly #names = new Map<string, string>()

  constructor(names: Iterable<string> = []) {
    for (const name of names) this.#add(name.toLowerCase(), name)
  }

  /** This may be called only while a new set is built, because sets are immutable. */
  #add(key: string, name: string): void {
    if (!this.#names.has(key)) this.#names.set(key, name)
  }

  #filter(isWanted: (key: string) => boolean): NameSet {
    const some = new NameSet()
    for (const [key, name] of this.#names) if (isWanted(key)) some.#add(key, name)
    return some
  }

  get size(): number {
    return this.#names.size
  }

  has(name: string): boolean {
    return this.#names.has(name.toLowerCase())
  }

  /** The names are sorted, so that written and logged values do not depend on the order of insertion. */
  names(): string[] {
    return [...this.#names.values()].sort()
  }

  /** For messages: `b,c`. */
  print(): string {
    return this.names().join(',')
  }

  with(...more: readonly Iterable<string>[]): NameSet {
    return new NameSet([...this.#names.values(), ...more.flatMap((names) => [...names])])
  }

  without(names: NameSet | readonly string[]): NameSet {
    const gone = names instanceof NameSet ? names : new NameSet(names)
    return this.#filter((key) => !gone.#names.has(key))
  }

  and(other: NameSet): NameSet {
    return this.#filter((key) => other.#names.has(key))
  }

  or(other: NameSet): NameSet {
    const both = this.#filter(() => true)
    for (const [key, name] of other.#names) both.#add(key, name)
    return both
  }

  includes(other: NameSet): boolean {
    for (const key of other.#names.keys()) if (!this.#names.has(key)) return false
    return true
  }

  equals(other: NameSet): boolean {
    return this.size === other.size && this.includes(other)
  }
}
