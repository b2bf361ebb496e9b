/**
 * Compares what `status` says with what the simulator knows. A claim may be as old as the age that the screen shows, so it is false only if
 * it was false at every moment of that time. Silence is judged too, but only in a state that has lasted for longer than the agents need.
 */
import { exitCode } from '../../../src/diagnostics/status/exit-code.ts'
import type { ClusterState } from '../../../src/diagnostics/status/state.ts'
import { holderOf } from '../faults/fault.ts'
import { includes, sharedUpTo, type WalPosition } from '../pg/wal.ts'
import type { World } from '../world/world.ts'

export interface Truth {
  readonly at: number
  readonly primaries: readonly string[]
  readonly holder: string | null
  /** The member that has the lock, or had it last. */
  readonly lastLeader: string | null
  /** The members whose agents run. */
  readonly running: readonly string[]
  readonly isStoreUp: boolean
  /** Where the WAL of each data directory ends. */
  readonly wal: ReadonlyMap<string, WalPosition>
  readonly acknowledged: readonly WalPosition[]
}

export function truthOf(world: World, isStoreUp: boolean, before: Truth | undefined): Truth {
  const hosts = [...world.hosts.values()]
  const holder = holderOf(world)?.name ?? null
  return {
    at: world.scheduler.now,
    primaries: hosts.filter(({ server }) => server.isWritable).map(({ name }) => name),
    holder,
    lastLeader: holder ?? before?.lastLeader ?? null,
    running: hosts.filter(({ agent }) => agent?.process.isRunning).map(({ name }) => name),
    isStoreUp,
    wal: new Map(hosts.flatMap(({ name, server }) => (server.files ? [[name, { ...server.files.position }]] : []))),
    acknowledged: world.durability.newest,
  }
}

export interface Hearing {
  readonly state: ClusterState
  /** The truth when the question was asked. */
  readonly asked: Truth
  /** The truths from the age that the answer shows until the answer. */
  readonly recent: readonly Truth[]
  /** No primary, lock, agent or DCS has come or gone for several cycles. */
  readonly isLasting: boolean
  /** The members that the asked agent can reach. */
  readonly reachable: readonly string[]
}

/** Each check yields the claims that are false or missing. */
const CHECKS: Readonly<Record<string, (hearing: Hearing) => Iterable<string>>> = {
  *'first word'({ state, recent }) {
    const { code } = state.verdict
    const ever = (holds: (primaries: number) => boolean): boolean => recent.some((one) => holds(one.primaries.length))
    if (code === 'two-primaries' && !ever((count) => count > 1)) yield 'two primaries'
    if (code === 'no-primary' && !ever((count) => count === 0)) yield 'no primary, although there is one'
    if (exitCode(state) < 2 && !ever((count) => count === 1)) yield 'writable, although there is no primary'
  },
  *unknown({ state, asked: { primaries, holder, isStoreUp }, isLasting, reachable }) {
    if (!isLasting || !isStoreUp) return
    if (holder === null && primaries.length === 0 && exitCode(state) !== 2) yield 'the DCS shows that no member leads'
    if (holder !== null && primaries.includes(holder) && reachable.includes(holder) && exitCode(state) === 3)
      yield `${holder} answers that it leads`
  },
  *'last leader'({ state, asked, recent, isLasting }) {
    for (const [, name] of wordsOf(state).matchAll(/(\w+) (?:led last|was shut down cleanly)/g))
      if (!recent.some(({ lastLeader }) => lastLeader === name)) yield `${name} did not lead last`
    const { holder, lastLeader, running, isStoreUp } = asked
    if (!isLasting || !isStoreUp || holder !== null || lastLeader === null || running.includes(lastLeader)) return
    const [first] = state.problems
    if (!first?.text.startsWith(`${lastLeader} led last`) || !first.todo.startsWith(`Start ${lastLeader}`))
      yield `the first item does not say to start ${lastLeader}`
    const hasStandby = state.members.some(({ lsn }) => lsn !== null)
    if (hasStandby && !first?.todo.includes('matriarchctl failover')) yield 'the first item offers no failover'
  },
  *commits({ state, asked, recent }) {
    const has = (name: string, wanted: WalPosition | undefined): boolean =>
      recent.some(({ wal }) => [wal.get(name)].some((own) => own && wanted && includes(own, wanted)))
    const ofLeader = asked.wal.get(state.lockOwner ?? '')
    for (const { name, receivedBehind, replayedBehind } of state.members)
      if ((receivedBehind === 0 || replayedBehind === 0) && !has(name, ofLeader)) yield `${name} has not all WAL`
    const isLossless = /has all that is written now|no commit is lost/.test(state.ifLeaderIsLost ?? '')
    for (const name of (isLossless && state.forecasts.find(({ host }) => host === state.lockOwner)?.leaders) || [])
      if (!asked.acknowledged.every((commit) => has(name, commit))) yield `${name} cannot take over without loss`
    for (const [, owner = '', other = ''] of wordsOf(state).matchAll(
      /(\w+) led last, and has at least .*? that (\w+) lacks/g,
    )) {
      const [more, less] = [asked.wal.get(owner), asked.wal.get(other)]
      if (!more || (less && (sharedUpTo(less, more.branch) ?? 0) >= more.lsn)) yield `${other} lacks no WAL of ${owner}`
    }
  },
  *advice({ state, asked: { wal, acknowledged, holder, running }, isLasting }) {
    const words = wordsOf(state)
    for (const name of wal.keys()) {
      const owners = (commit: WalPosition): string =>
        [...wal].flatMap(([one, own]) => (includes(own, commit) ? [one] : [])).join()
      // A leader is ahead of its replicas most of the time.
      if (name === holder || !acknowledged.some((commit) => owners(commit) === name)) continue
      const destroys = new RegExp(
        `(member remove|member replace|raft remove|reinit \\w+) ${name}\\b|matriarchctl remove`,
      )
      const isOwnAdvice = state.problems.some(
        ({ member, text }) => member === name && text.includes('matriarchctl reinit'),
      )
      const isAbsentVoter = state.problems.some(
        ({ text, todo }) => text.endsWith(` at ${name}`) && todo.includes(' remove'),
      )
      if (destroys.test(words) || isOwnAdvice || isAbsentVoter)
        yield `it gives up ${name}, which alone has acknowledged commits`
    }
    if (!isLasting || holder !== null) return
    for (const [, name = ''] of words.matchAll(/(\w+) was shut down cleanly.*Start it again/g))
      if (running.includes(name) && !wal.has(name)) yield `${name} runs already, and has no data`
    if (wal.size === 0 && /Wait for|matriarchctl failover/.test(words))
      yield 'no member has data to wait for or to promote'
  },
}

export function falseClaims(hearing: Hearing): readonly string[] {
  return Object.entries(CHECKS).flatMap(([kind, check]) => [...check(hearing)].map((claim) => `${kind}: ${claim}`))
}

export function wordsOf({ verdict, problems, ifLeaderIsLost }: ClusterState): string {
  const items = problems.map(
    ({ member, text, todo, command }) => `${member ?? '*'}: ${text} | ${todo} | ${command ?? ''}`,
  )
  return [`${verdict.code}: ${verdict.sentence}`, ...items, ifLeaderIsLost ?? ''].join('\n')
}
