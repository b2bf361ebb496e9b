/**
 * Plans the writes of the `sync` key and of `synchronous_standby_names`, for the modes `on` and `quorum` and for strict mode.
 *
 * The setting says which standbys can acknowledge a commit: any `count` of its names. The key says which can elect a new primary:
 * any `quorum` + 1 of its voters, and the one with the most WAL wins. Mode `on` is the case in which `quorum` is 0.
 *
 * Invariant: at most `quorum` voters lack an acknowledged commit. Every set that can elect then includes a standby that has them all.
 * Otherwise a failover could promote a standby without a commit that a client has seen succeed.
 *
 * The two cannot be written together, and the primary can fail between any two writes. So the plan has one step at a time, which
 * keeps the invariant whether it takes effect at once, late or never.
 *
 * Example in mode `quorum`, in which standby b joins and then a leaves:
 *
 *   step            setting       voters  quorum  why it is safe
 *   (before)        ANY 1 (a)     a       0       a has every commit.
 *   write key       ANY 1 (a)     a, b    1       An election now needs both, so it still includes a.
 *   write setting   ANY 1 (a, b)  a, b    1       Either may lack a commit, but not both.
 *   write setting   ANY 1 (b)     a, b    1       The key stays, because a may be the only one with an earlier commit.
 *   await catch-up  ANY 1 (b)     a, b    1       b receives those commits.
 *   write key       ANY 1 (b)     b       0       b has every commit.
 *
 * With the first two writes swapped, b could acknowledge a commit while the key lets a be elected alone, without that commit.
 */

import { electionSize, type SyncState } from '../../cluster/keys/sync-state.ts'
import { NameSet } from '../../cluster/name-set.ts'

/** The content of the `sync` key, apart from its leader. The leader is left out because it always has every commit. */
export interface Key {
  readonly voters: NameSet
  readonly quorum: number
}

/** The meaning of `synchronous_standby_names`. A `count` without names is the placeholder, under which every commit waits. */
export interface Setting {
  readonly names: NameSet
  readonly count: number
}

export interface Policy {
  readonly isQuorum: boolean
  readonly isStrict: boolean
  /** This primary is new, and its standbys still have time to connect. */
  readonly awaitsStandbys: boolean
}

export interface SyncFacts extends Policy {
  /** The standbys that should be synchronous, and how many of them a commit should wait for. */
  readonly goal: Setting
  /** The standbys that must not acknowledge a commit even if no other can, because of their site. */
  readonly barred: NameSet
  readonly key: Key
  /** False if the DCS shows another key, as after a write with an unknown outcome or a restore of the DCS. */
  readonly isKeyStored: boolean
  /** The `synchronous_standby_names` that the server shows. */
  readonly setting: Setting
  /** False while a reload is outstanding, or if the text is not what this mode would write. */
  readonly isSettingFinal: boolean
  /** The standbys that have every commit from before `setting` took effect. It is `null` until `setting` is certain to govern all commits. */
  readonly caughtUp: NameSet | null
}

export type SyncStep =
  /** `revoke` writes the key because the invariant was found broken. */
  | { readonly kind: 'write key' | 'revoke'; readonly key: Key }
  | { readonly kind: 'write setting'; readonly setting: Setting }
  | { readonly kind: 'await catch-up' | 'done' }

/** Under this key no standby can be elected, so it is safe with every setting. */
export const NO_VOTERS: Key = { voters: new NameSet(), quorum: 0 }

export const NO_STANDBYS: Setting = { names: new NameSet(), count: 0 }

/** Returns the next write that brings the key and the setting closer to the goal, or says that there is none to make now. */
export function nextStep(facts: SyncFacts): SyncStep {
  const { key, setting } = facts
  if (!protects(setting, key)) return { kind: 'revoke', key: NO_VOTERS }
  if (!isUsable(facts, key)) return { kind: 'write key', key: NO_VOTERS }
  // A write with an unknown outcome could still arrive after the setting has changed. Repeating it rules that out.
  if (!facts.isKeyStored) return { kind: 'write key', key }
  // If no standby is wanted and all voters are barred by their site, the key is emptied first, so that the setting can then drop those names.
  if (facts.goal.count === 0 && key.voters.size > 0 && facts.barred.includes(key.voters))
    return { kind: 'write key', key: NO_VOTERS }

  const goal = facts.goal.count > 0 ? facts.goal : goalWithoutStandbys(facts)
  if (goal === null) return { kind: 'done' }
  const isSet = facts.isSettingFinal && setting.count === goal.count && setting.names.equals(goal.names)
  // The setting goes first where the key allows it, because clients may be waiting for a standby that is gone.
  if (!isSet && protects(goal, key)) return { kind: 'write setting', setting: goal }
  const best = bestKey(facts, goal)
  if (!isSameKey(best, key)) return { kind: 'write key', key: best }
  // Nothing can be written now. If the key does not match the goal yet, it can be narrowed only after standbys have caught up.
  const isComplete = key.voters.equals(goal.names) && key.quorum === mayMiss(goal, goal.names)
  return { kind: isComplete ? 'done' : 'await catch-up' }
}

/**
 * The key and the setting for the first commit of a new primary. The former leader changes from the key's leader into a voter: it has the earlier
 * commits, but must not be elected while it lacks those of the new primary.
 */
export function planPromotion(policy: Policy, before: SyncState, name: string): { key: Key; setting: Setting } {
  const listed = new NameSet(before.leader === null ? [] : [...before.voters, before.leader])
  const inherited = { voters: listed.without([name]), quorum: before.quorum }
  // Listing standbys that will not connect would block commits until the checkpointer has read the setting without them.
  const isKept = isUsable(policy, inherited) && (policy.isStrict || policy.awaitsStandbys)
  const key = isKept ? inherited : NO_VOTERS
  const count = Math.max(key.voters.size - key.quorum, policy.isStrict ? 1 : 0)
  return { key, setting: { names: key.voters, count } }
}

/**
 * The key that lets a leader give up an unfinished promotion, so that a standby can take over. The promotion may still complete, and no voter may
 * then lack a commit. So the voters are the standbys in the setting, for which such a commit would wait. Under the placeholder no commit succeeds,
 * so any standby that has caught up may be a voter.
 * @param caughtUp the standbys that have all of this server's WAL
 * @returns `null` if no key can name them safely
 */
export function planHandover(policy: Pick<Policy, 'isQuorum'>, setting: Setting, caughtUp: NameSet): Key | null {
  const voters = setting.names.size === 0 ? caughtUp : setting.names
  const key = { voters, quorum: mayMiss(setting, voters) }
  return voters.size > 0 && caughtUp.includes(voters) && isUsable(policy, key) ? key : null
}

export function isSameKey(a: Key, b: Key): boolean {
  return a.quorum === b.quorum && a.voters.equals(b.voters)
}

/**
 * How many of these voters can lack a commit that is acknowledged under the setting. In the worst case, the listed standbys that are no voters
 * acknowledge it first.
 */
function mayMiss({ names, count }: Setting, voters: NameSet): number {
  // Such a setting, like the placeholder, acknowledges no commit at all.
  if (count > names.size) return 0
  return voters.size - Math.max(0, count - names.without(voters).size)
}

/** Whether the commits under this setting keep the invariant for this key: fewer voters may lack one than an election needs (`quorum` + 1). */
function protects(setting: Setting, { voters, quorum }: Key): boolean {
  return mayMiss(setting, voters) < electionSize(quorum)
}

/**
 * Whether an election can use this key. It needs at least `quorum` + 1 voters. In mode `on` the quorum must be 0, because Patroni ignores the
 * quorum there and would promote any single voter.
 */
function isUsable({ isQuorum }: Pick<Policy, 'isQuorum'>, { voters, quorum }: Key): boolean {
  return quorum === 0 || (isQuorum && quorum > 0 && electionSize(quorum) <= voters.size)
}

/**
 * The goal when no standby can be synchronous, as when none streams. As long as commits go on waiting for the last synchronous standbys, those miss
 * no commit and can still be elected.
 * @returns `null` if the key and the setting stay as they are
 */
function goalWithoutStandbys({ key, setting, barred, isStrict, awaitsStandbys }: SyncFacts): Setting | null {
  // While the key has voters, commits go on waiting for the listed standbys in strict mode, and while a new primary awaits its standbys. Without
  // voters they do so only in the second case, and strict mode uses the placeholder instead.
  const keepsWaiting =
    key.voters.size > 0 ? isStrict || awaitsStandbys : !isStrict && awaitsStandbys && setting.names.size > 0
  const names = keepsWaiting ? setting.names.without(barred) : new NameSet()
  if (keepsWaiting && names.equals(setting.names)) return null
  return { names, count: Math.max(Math.min(setting.count, names.size), isStrict ? 1 : 0) }
}

/** How many of these voters can lack a commit, past or future, until the setting is written again. */
function mayLack({ key, setting, caughtUp }: SyncFacts, voters: NameSet): number {
  // By the invariant, at most `quorum` of the key's voters lack a commit. Any standby outside the key may lack one.
  const byKey = (some: NameSet): number =>
    some.without(key.voters).size + Math.min(key.quorum, some.and(key.voters).size)
  if (caughtUp === null) return byKey(voters)
  return Math.max(byKey(voters.without(caughtUp)), mayMiss(setting, voters))
}

/**
 * Of the keys that are safe both now and under the goal, this is the one whose election needs the fewest votes. A standby that
 * leaves stays a voter as long as it may be the only one with some commit.
 */
function bestKey(facts: SyncFacts, goal: Setting): Key {
  const { key, caughtUp } = facts
  // Three sets of voters are tried: the goal's standbys, those of them that are voters or have caught up (`proven`), and the goal's standbys together
  // with the present voters.
  const proven = goal.names.and(key.voters.or(caughtUp ?? key.voters))
  const keys = [goal.names, proven, goal.names.or(key.voters)]
    .map((voters) => ({ voters, quorum: Math.max(mayLack(facts, voters), mayMiss(goal, voters)) }))
    .filter((one) => one.voters.size > 0 && isUsable(facts, one))
  return keys.toSorted((a, b) => a.quorum - b.quorum)[0] ?? NO_VOTERS
}
