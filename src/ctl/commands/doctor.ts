/*
 * `matriarchctl doctor` finds faults that do no harm now, but would spoil a failover or a restore. It asks each agent for a checkup, a report on its
 * host and its server, and prints what diagnostics/doctor/ concludes from these reports and from the cluster's state.
 */
import { raftAddressOf } from '../../cluster/keys/member.ts'
import { isReporting } from '../../cluster/keys/tags.ts'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import { type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { object, read } from '../../cluster/text/schema.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { type DoctorFacts, type Finding, findingsOf } from '../../diagnostics/doctor/findings.ts'
import type { MemberState } from '../../diagnostics/status/state.ts'
import { Checkup } from '../../ports/checkup.ts'
import { wrap } from '../../terminal/width.ts'
import { defineCommand, GROUP_OPTION, JSON_OPTION, optional, text } from '../cli/command.ts'
import { clusterName, groupOrConfigured, type KeyTreeId, tryStore } from '../dcs/reading.ts'
import { answerText, callAt } from '../members/calls.ts'
import type { Session } from '../session.ts'
import { askAgents } from '../status/ask.ts'
import { withProgress } from '../term/progress.ts'

const EXIT = { note: 0, warning: 1, error: 2, unknown: 3 } as const
/** How long to wait for a member's checks. It is longer than the two minutes after which the agent itself gives them up. */
const ASK_MS = 130_000

export default defineCommand({
  description:
    'Check what would spoil a failover or a restore, and name the remedies. Changes nothing. Exit code: 0 fine, 1 warnings, 2 errors, 3 no error but something is unknown.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    ignore: text('--ignore', 'Leave out the findings with these codes, separated by commas', 'CODES'),
    members: text('--members', 'The members that the cluster should have, separated by commas', 'NAMES'),
    json: JSON_OPTION,
  },
  async run(session, args, options) {
    const scope = clusterName(session, args.cluster)
    const ignored = options.ignore?.split(',') ?? []
    const expected = [...new Set(options.members?.split(',').map((name) => name.trim()))].filter(Boolean)
    const { members, all, fastFailover } = await gatherFindings(
      session,
      scope,
      groupOrConfigured(session, options.group),
      expected,
    )
    // If no agent could be asked, the one finding that says so cannot be ignored.
    const findings = all.filter((one) => members.length === 0 || !ignored.includes(one.code))
    // The findings are sorted by severity, so the first one decides the exit code.
    session.exitWith(EXIT[findings[0]?.severity ?? 'note'])
    session.terminal.write(
      options.json
        ? `${JSON.stringify({ scope, members, findings: findings.map(findingDocument), fastFailover }, null, 2)}\n`
        : findingsText(scope, members, findings, session.terminal.width) +
            fastFailoverText(fastFailover, session.terminal.width),
    )
  },
})

function findingDocument({ code, severity, member, text, todo }: Finding): JsonObject {
  return { code, severity, member, text, remedy: todo }
}

async function gatherFindings(
  session: Session,
  scope: string,
  group: number | null,
  expected: readonly string[],
): Promise<{
  readonly members: readonly string[]
  readonly all: readonly Finding[]
  readonly fastFailover?: string | undefined
}> {
  const first = await askAgents(session, scope, group)
  const asked = (first.state?.members ?? []).map(async (one) => [one.name, await checkupOf(session, one)] as const)
  const checkups = new Map(await withProgress(session, 'Checking the members', ASK_MS, () => Promise.all(asked)))
  // The cluster's state is read again, because the checks that the members have just run may have cleared a problem.
  const { state, failed } = first.state ? await askAgents(session, scope, group) : first
  if (state) {
    const inStore = await membersInStore(session, { cluster: scope, group })
    return {
      members: state.members.map(({ name }) => name),
      fastFailover: state.fastFailover,
      all: findingsOf({ state, checkups, expected, ...inStore }),
    }
  }
  const why = `no agent of this cluster could be asked: ${failed.join('; ')}`
  const todo = 'See matriarchctl status.'
  return { members: [], all: [{ code: 'not_checked', severity: 'unknown', member: null, text: why, todo }] }
}

/** Reads what only the DCS tells of the members. The replication slots that the leader retains reveal a member that is missing there. */
async function membersInStore(
  session: Session,
  place: KeyTreeId,
): Promise<Pick<DoctorFacts, 'memberSlots' | 'reportingReplicas'>> {
  // A failure is ignored here, because the agents already report a DCS that does not answer.
  const read = await tryStore(session, place, (store, budget) => store.load(budget)).catch(() => null)
  const { members, status } = read?.kind === 'done' ? read.value : EMPTY_VIEW
  // `doctor` reports a member that is absent from the DCS but still has a replication slot. With the built-in Raft this check is skipped: `status`
  // already reports an absent voter, and the slot would go on being reported after that voter was removed.
  const memberSlots = members.some(({ data }) => raftAddressOf(data) !== undefined) ? [] : status.retainSlots
  return {
    memberSlots,
    reportingReplicas: members.filter(({ data }) => isReporting(data.tags)).map(({ name }) => name),
  }
}

/** Asks one agent for its checkup. A returned text says why there is none. */
async function checkupOf(session: Session, { name, apiUrl, answers }: MemberState): Promise<Checkup | string> {
  if (!answers || apiUrl === null) return 'its agent does not answer'
  const answer = await callAt(session, apiUrl, {
    method: 'GET',
    endpoint: 'checkup',
    limitMs: ASK_MS,
    needsCredentials: true,
    only: { name },
  })
  if (answer.kind !== 'answered') return answer.reason
  if (answer.status !== 200 && answer.status !== 503)
    return `its agent answers ${answer.status}, ${inOneLine(answerText(answer.body), 200)}`
  // Patroni answers an unknown path with its status.
  return read(object({ checkup: Checkup }), parseJson(answer.body))?.checkup ?? 'its agent is Patroni'
}

function fastFailoverText(fastFailover: string | undefined, width = 80): string {
  return fastFailover ? `\n${wrap(`Fast failover is ${fastFailover}.`, Math.max(40, width), '').join('\n')}\n` : ''
}

function findingsText(scope: string, members: readonly string[], findings: readonly Finding[], width = 80): string {
  const count = findings.length === 1 ? '1 finding' : `${findings.length || 'no'} findings`
  const wrapped = (words: string, indent: string): string[] => wrap(words, Math.max(40, width) - indent.length, indent)
  return `${[
    `${scope}: ${count}${members.length === 0 ? '' : ` on ${members.join(', ')}`}.`,
    ...findings.flatMap((one) => [
      '',
      `${one.severity.toUpperCase()} ${one.code}${one.member === null ? '' : ` on ${one.member}`}`,
      ...wrapped(one.text, '  '),
      ...wrapped(`Remedy: ${one.todo}`, '  '),
    ]),
  ].join('\n')}\n`
}
