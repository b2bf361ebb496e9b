/**
 * These tests check the planner against a model that tries every set of standbys, as a bit mask, and shares no arithmetic with the planner.
 * "The key" is the `sync` key, and "the setting" is `synchronous_standby_names`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NameSet } from '../../cluster/name-set.ts'
import { type Key, nextStep, type Policy, planHandover, planPromotion, type Setting, type SyncFacts } from './plan.ts'

const STANDBYS = ['b', 'c', 'd', 'e']
const upTo = (last: number): number[] => Array.from({ length: last + 1 }, (_, i) => i)
const ALL = 2 ** STANDBYS.length - 1
const MASKS = upTo(ALL)
const SETS = MASKS.map((mask) => new NameSet(STANDBYS.filter((_, i) => mask & (1 << i))))
const NONE = new NameSet()
const maskOf = (set: NameSet): number => STANDBYS.reduce((mask, name, i) => mask | (set.has(name) ? 1 << i : 0), 0)

function subsets(set: NameSet, size: number): number[] {
  const outside = ~maskOf(set)
  return MASKS.filter((mask) => !(mask & outside) && SETS[mask]?.size === size)
}
const acknowledging = ({ names, count }: Setting): number[] => subsets(names, count)
const electing = ({ voters, quorum }: Key): number[] => subsets(voters, quorum + 1)
/**
 * Whether each set of voters that can elect a primary under this key includes, for each commit, a standby that has the commit. A commit is
 * represented by the set of standbys that have it.
 */
const keeps = (key: Key, commits: number[]): boolean => electing(key).every((set) => commits.every((has) => has & set))

/** All possible `sync` keys, including those whose quorum is negative or needs more votes than there are voters. */
const KEYS = SETS.flatMap((voters) => [-1, ...upTo(voters.size)].map((quorum) => ({ voters, quorum })))
const KEPT = new Map(KEYS.map((key) => [key, MASKS.filter((commit) => keeps(key, [commit]))]))
const SETTINGS = [
  { names: NONE, count: 0 },
  ...SETS.flatMap((names) => upTo(names.size).map((i) => ({ names, count: i + 1 }))),
]
const POLICIES = upTo(7).map((i) => ({ isQuorum: !!(i & 1), isStrict: !!(i & 2), awaitsStandbys: !!(i & 4) }))

/** Names are interchangeable, so only one of the states that differ by a renaming is tested. */
function isFirstRenaming(...sets: NameSet[]): boolean {
  const roles = STANDBYS.map((name) => sets.reduce((role, set) => 2 * role + Number(set.has(name)), 0))
  return roles.every((role, i) => role >= (roles[i + 1] ?? 0))
}

function* states(): Generator<SyncFacts> {
  const goals = SETTINGS.filter(({ names, count }) => count <= names.size && isFirstRenaming(names))
  for (const policy of POLICIES)
    for (const goal of goals) {
      if (!policy.isQuorum && goal.count < goal.names.size) continue
      if (goal.count > 0 && policy.isStrict !== policy.awaitsStandbys) continue
      for (const key of KEYS)
        for (const setting of SETTINGS)
          for (const barred of goal.count > 0 ? [NONE] : SETS)
            if (isFirstRenaming(goal.names, barred, key.voters, setting.names))
              yield { goal, barred, key, setting, isKeyStored: true, isSettingFinal: true, caughtUp: null, ...policy }
    }
}

function check(holds: boolean, what: string, facts: object): void {
  if (!holds) assert.fail(`${what}: ${JSON.stringify(facts, (_, v) => (v instanceof NameSet ? v.print() : v))}`)
}

const isSound = ({ key, setting }: SyncFacts): boolean => key.quorum >= 0 && keeps(key, acknowledging(setting))
const isReadable = ({ isQuorum }: Policy, key: Key): boolean =>
  key.quorum === 0 || (isQuorum && key.quorum > 0 && electing(key).length > 0)

test('no planned step lets a failover lose a past or future commit, whichever standbys have caught up and however late a reload takes effect', () => {
  for (const state of states()) {
    if (!isSound(state)) continue
    const earlier = KEPT.get(state.key) ?? []
    for (const caughtUp of [null, ...SETS]) {
      const facts = { ...state, caughtUp }
      const step = nextStep(facts)
      check(step.kind !== 'revoke', 'false alarm', facts)
      if (step.kind === 'write setting') {
        check(keeps(facts.key, acknowledging(step.setting)), 'the setting loses a commit', facts)
        check(!facts.isStrict || !acknowledging(step.setting).includes(0), 'strict mode commits alone', facts)
      } else if (step.kind === 'write key') {
        // While a reload is outstanding, any setting that the old key allowed may be in force.
        const has = maskOf(caughtUp ?? NONE)
        const commits = [...earlier.map((commit) => commit | has), ...acknowledging(facts.setting)]
        check(keeps(step.key, commits), 'the key loses a commit', facts)
        check(isReadable(facts, step.key), 'Patroni would misread the key', facts)
      }
    }
  }
})

test('if the sync key allows a failover that could lose a commit, the first step writes a key under which no standby can be elected', () => {
  for (const facts of states()) {
    if (isSound(facts)) continue
    const step = nextStep(facts)
    check(step.kind === 'revoke' && electing(step.key).length === 0, 'not revoked', facts)
  }
})

test('while the sync key in the DCS may differ from the intended one, the next step writes the key and never synchronous_standby_names', () => {
  for (const facts of states()) check('key' in nextStep({ ...facts, isKeyStored: false }), 'no key written', facts)
})

function settle(start: SyncFacts): SyncFacts {
  let facts = start
  for (let writes = 0; ; writes++) {
    check(writes <= 4, 'too many writes', start)
    const step = nextStep(facts)
    if ('key' in step) facts = { ...facts, key: step.key }
    else if ('setting' in step) facts = { ...facts, setting: step.setting, isSettingFinal: true }
    else return facts
  }
}

test('from every state, synchronous_standby_names gets the wanted standbys without waiting, and the sync key gets them once they have caught up', () => {
  for (const start of states()) {
    const { goal } = start
    if (goal.count === 0) continue
    const waiting = settle(start)
    check(acknowledging(waiting.setting).join() === acknowledging(goal).join(), 'wrong setting', start)
    for (const from of [start, waiting]) {
      const end = settle({ ...from, caughtUp: goal.names })
      check(end.key.voters.equals(goal.names) && end.key.quorum === goal.names.size - goal.count, 'wrong key', start)
      check(nextStep(end).kind === 'done', 'not done', start)
    }
  }
})

test('when no standby streams, strict mode keeps the voters and blocks commits; without strict mode commits go on, unless a new primary still awaits its standbys', () => {
  for (const start of states()) {
    if (start.goal.count > 0) continue
    const end = settle(start)
    check(isSound(end) && nextStep(end).kind === 'done', 'not done', start)
    if (start.isStrict || !start.awaitsStandbys)
      check(acknowledging(end.setting).includes(0) !== start.isStrict, 'wrong setting', start)
    check(end.setting.names.and(start.barred).size === 0, 'a barred standby can acknowledge', start)
    if (
      start.barred.size === 0 &&
      (start.isStrict || start.awaitsStandbys) &&
      isSound(start) &&
      isReadable(start, start.key)
    )
      check(end.key === start.key, 'voters dropped', start)
  }
})

test('a change of standbys in quorum mode leaves a sync key that allows a failover, even before the new standbys have caught up', () => {
  for (const facts of states()) {
    if (!facts.isQuorum || facts.goal.count === 0 || !isSound(facts) || electing(facts.key).length === 0) continue
    check(electing(settle(facts).key).length > 0, 'no failover', facts)
  }
})

test("after the writes that are planned for a promotion, a failover can lose neither the former leader's commits nor the new primary's first ones", () => {
  for (const policy of POLICIES)
    for (const before of KEYS.filter(({ voters }) => !voters.has('b')))
      for (const name of STANDBYS) {
        const sync = { version: null, leader: 'b', voters: before.voters.names(), quorum: before.quorum }
        const { key, setting } = planPromotion(policy, sync, name)
        const facts = { policy, sync, name }
        const earlier = (KEPT.get(before) ?? []).map((commit) => commit | maskOf(new NameSet(['b'])))
        check(keeps(key, [...earlier, ...acknowledging(setting)]), 'a commit is lost', facts)
        check(isReadable(policy, key) && !key.voters.has(name), 'malformed key', facts)
        check(!policy.isStrict || !acknowledging(setting).includes(0), 'strict mode commits alone', facts)
      }
})

test('a leader that gives up its promotion names in the sync key only standbys with all of its WAL, and no commit can be lost if the promotion still completes', () => {
  for (const policy of POLICIES)
    for (const setting of SETTINGS)
      for (const caughtUp of SETS) {
        const key = planHandover(policy, setting, caughtUp)
        const facts = { policy, setting, caughtUp }
        const mayName = setting.count > 0 && caughtUp.size > 0 && caughtUp.includes(setting.names)
        if (mayName && (policy.isQuorum || setting.count >= setting.names.size)) check(key !== null, 'no key', facts)
        if (key === null) continue
        check(caughtUp.includes(key.voters), 'a voter lacks WAL', facts)
        check(keeps(key, acknowledging(setting)), 'a commit is lost', facts)
        check(isReadable(policy, key) && electing(key).length > 0, 'no failover', facts)
      }
})
