/**
 * Collects the contents of the support bundle of `matriarchctl report`: the DCS keys, each member's status and journal, and the output of other
 * commands.
 */

import type { ClusterView } from '../../cluster/keys/view.ts'
import { whyFromWrongMember } from '../../cluster/reports/answerer.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { isObject, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { loadCache } from '../../config/cache.ts'
import type { MemberJournal } from '../../diagnostics/incidents/events.ts'
import type { Command } from '../cli/command.ts'
import { parseOptions, readArguments } from '../cli/parse.ts'
import doctor from '../commands/doctor.ts'
import history from '../commands/history.ts'
import status from '../commands/status.ts'
import why from '../commands/why.ts'
import { askStore, type KeyTreeId } from '../dcs/reading.ts'
import { answerText, callAt } from '../members/calls.ts'
import type { MemberApi, Session } from '../session.ts'
import { askAgents } from '../status/ask.ts'
import { type MemberAddress, readJournals } from '../why/journals.ts'

/** All requests to the members end within this time after the collection began. */
export const REPORT_MS = 120_000
/** The bundle has the journals of this many days. */
const DAYS = 7
/** The width is so large that no line is wrapped, because the redaction would miss a secret that is split over two lines. */
const UNLIMITED_WIDTH = 100_000

/** The commands whose output goes into the bundle. */
const DIAGNOSES: readonly (readonly [file: string, command: Command, ...flags: string[]])[] = [
  ['status.txt', status],
  ['status.json', status, '--json'],
  ['why.txt', why, `--since=${DAYS}d`],
  ['doctor.txt', doctor],
  ['history.txt', history],
]

/** Nothing in here is redacted yet. */
export interface Collected {
  readonly view: ClusterView | null
  /** The dynamic configuration. It is `null` if neither the DCS, nor a member, nor the data directory on this host has it. */
  readonly dynamic: JsonObject | null
  /** The output of commands, by file name. */
  readonly diagnoses: ReadonlyMap<string, string>
  /** The answers to `GET /patroni`, by member. */
  readonly statuses: ReadonlyMap<string, JsonObject>
  readonly journals: readonly MemberJournal[]
  readonly hasHeardAgent: boolean
  /** What could not be read, and why. */
  readonly gaps: readonly string[]
}

/** Reads all that can be read about one cluster. No part is required, because a report is needed most when little works. */
export async function collect(given: Session, place: KeyTreeId): Promise<Collected> {
  const session = withDeadline(given, given.clock.now())
  const gaps: string[] = []
  // The DCS is read first, because this read opens the connection that all later reads share. The `status` command would allow less time for
  // opening it.
  const view = await askStore(session, place, (store, budget) => store.load(budget)).catch((error: unknown) => {
    gaps.push(`the keys of the DCS: ${errorText(error)}`)
    return null
  })
  const [diagnoses, facts] = await Promise.all([diagnose(session, place, gaps), readFacts(session, place, view, gaps)])
  return { ...facts, diagnoses, gaps: gaps.toSorted() }
}

async function readFacts(
  session: Session,
  place: KeyTreeId,
  view: ClusterView | null,
  gaps: string[],
): Promise<Omit<Collected, 'diagnoses' | 'gaps'>> {
  const { state, failed } = await askAgents(session, place.cluster, place.group)
  // The agents remember members whose keys have expired, and know the addresses while the DCS is down.
  const listed = [...(state?.members ?? []), ...(view?.members ?? []).map(({ name, data }) => ({ name, ...data }))]
  const members = [...new Map(listed.map(({ name, apiUrl }) => [name, { name, apiUrl }])).values()]
  if (members.length === 0) gaps.push(`all members: ${failed.join('; ') || 'the DCS lists none'}`)
  const statuses = new Map<string, JsonObject>()
  const ask = async (member: MemberAddress): Promise<void> => {
    const answer = await documentOf(session, member, 'patroni')
    if (typeof answer === 'string') gaps.push(`the status and the journal of ${member.name}: ${answer}`)
    else statuses.set(member.name, answer)
  }
  await Promise.all(members.map(ask))
  const answering = members.filter(({ name }) => statuses.has(name))
  const [dynamic, { journals, withoutJournal }] = await Promise.all([
    view?.config?.valid ? view.config.document : configurationWithoutDcs(session, place, answering),
    readJournals(session, answering, session.clock.wallMs() - DAYS * 86_400_000),
  ])
  gaps.push(...withoutJournal.map(({ member, reason }) => `the journal of ${member}: ${reason}`))
  // A cluster that was never initialized has no dynamic configuration, so it counts as empty and not as unknown.
  const isNew = view !== null && view.config === null && view.initialize === null
  return {
    view,
    dynamic: dynamic ?? (isNew ? {} : null),
    statuses,
    journals,
    hasHeardAgent: statuses.size > 0 || state !== null,
  }
}

/** Gets the dynamic configuration from a member, or else from the cache in this host's data directory if that belongs to the same cluster. */
async function configurationWithoutDcs(
  session: Session,
  { cluster }: KeyTreeId,
  members: readonly MemberAddress[],
): Promise<JsonObject | null> {
  const answers = await Promise.all(members.map((member) => documentOf(session, member, 'config')))
  const fromMember = answers.find((answer) => typeof answer !== 'string')
  const { member, scope } = session.config
  if (fromMember || !member || scope !== cluster) return fromMember ?? null
  const cached = await loadCache(member.dataDir)
  return cached.kind === 'document' ? cached.document : null
}

/** Returns a member's answer, or the reason why there is none. */
async function documentOf(
  session: Session,
  { name, apiUrl }: MemberAddress,
  endpoint: 'patroni' | 'config',
): Promise<JsonObject | string> {
  if (apiUrl === null) return 'it has no REST address'
  const answer = await callAt(session, apiUrl, { method: 'GET', endpoint })
  if (answer.kind !== 'answered') return answer.reason
  const document = parseJson(answer.body)
  // An agent that waits for its DCS sends its status with 503.
  const isUsable = isObject(document) && (endpoint === 'patroni' ? 'state' in document : answer.status === 200)
  if (isUsable) return whyFromWrongMember(name, document) ?? document
  return `its agent answers ${answer.status}, ${inOneLine(answerText(answer.body), 200)}`
}

/** Runs the commands of `DIAGNOSES` in this process, and returns their output by file name. Failures are appended to `gaps`. */
async function diagnose(
  session: Session,
  { cluster, group }: KeyTreeId,
  gaps: string[],
): Promise<ReadonlyMap<string, string>> {
  const outputs = DIAGNOSES.map(async ([file, command, ...flags]) => {
    let output = ''
    const terminal = { ...session.terminal, width: UNLIMITED_WIDTH, write: (text: string) => void (output += text) }
    // The exit code of a command such as `status` or `doctor` reports the cluster's health, and must not become that of `report`.
    const quiet = withOverrides(session, { terminal, exitWith: () => {}, recordFailure: () => {} })
    const { options } = parseOptions(
      command.options,
      [...flags, ...(group === null ? [] : [`--group=${group}`])],
      false,
    )
    try {
      await command.run(quiet, readArguments(command.arguments, [cluster]), options)
    } catch (error) {
      gaps.push(`matriarchctl/${file}: ${errorText(error).split('\n')[0]}`)
    }
    return [file, output] as const
  })
  return new Map((await Promise.all(outputs)).filter(([, output]) => output !== ''))
}

/** Each request gets at most half of the time that is left, so that a member which hangs leaves time for the requests after it. */
function withDeadline(session: Session, began: Instant): Session {
  const members: MemberApi = {
    async call(apiUrl, request) {
      const shareMs = Math.floor((REPORT_MS - elapsedMs(began, session.clock.now())) / 2)
      if (shareMs < 500) return { kind: 'not sent', reason: 'the time for the report is over' }
      return session.members.call(apiUrl, { ...request, limitMs: Math.min(request.limitMs, shareMs) })
    },
  }
  const terminal = { ...session.terminal, isInteractive: false, showsProgress: false }
  return withOverrides(session, { members, terminal })
}

/** Overrides parts of a session without copying it. A copy would open the session's clients, which fails if no DCS is configured. */
function withOverrides(session: Session, changes: Partial<Session>): Session {
  return Object.create(session, Object.getOwnPropertyDescriptors(changes)) as Session
}
