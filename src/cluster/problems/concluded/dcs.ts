/* What `status` concludes about the DCS. `teller` is the member that has compiled the report. */

import { commandLine } from '../../text/command-line.ts'
import { splitHostPort } from '../../text/host-port.ts'
import { namesText, spanText } from '../../text/quantities.ts'
import { concluded, type Proposal } from '../kind.ts'
import { byPlaybook, propose, unknownLoss } from '../remedies.ts'

/** An absent Raft voter that can be removed without losing commits. */
export interface LostHost {
  readonly member: string
  readonly address: string
  /** `pg_hba` lists the cluster's hosts. Only then do `member replace` and `member remove` work. */
  readonly isListed: boolean
}

export function removeLostHost({ member, address, isListed }: LostHost): readonly Proposal[] {
  if (!isListed) {
    const command = commandLine`matriarchctl raft remove ${address}`
    return [propose('remove_member', 'If it is gone for good, add another voter and remove it.', { member, command })]
  }
  const { host } = splitHostPort(address, null)
  return [
    propose('replace_member', `${byPlaybook(host)} Otherwise, if it is gone for good, replace it.`, {
      member,
      command: commandLine`matriarchctl member replace ${host} NAME=ADDRESS --ca DIRECTORY`,
    }),
    propose('remove_member', 'Without a new host, remove it.', {
      member,
      command: commandLine`matriarchctl member remove ${host}`,
    }),
  ]
}

interface LostMajority {
  /** `null`: the agent has just started, and has not read the DCS. */
  readonly teller: string | null
  readonly present: number
  readonly needed: number
  readonly absent: readonly string[]
  /** The members at those addresses, in the order in which to start them. */
  readonly hosts: readonly string[]
  /** The answering member with the most WAL. */
  readonly survivor: string | null
}

function startVoters({ teller, present, needed, absent }: LostMajority): string {
  if (teller !== null) return `Start the agents at ${namesText(absent)}, or repair the network to them.`
  const lacking = needed - present
  const hosts =
    lacking === 1 ? `the agent at ${namesText(absent, 'or')}` : `${lacking} of the agents at ${namesText(absent)}`
  // It is unknown which host led last.
  const all = absent.length > lacking ? ' Start all that you can, or a failover may lose commits.' : ''
  return `Start ${hosts}, or repair the network to them.${all}`
}

const servers = (addresses: readonly string[]): string =>
  `the DCS ${addresses.length === 1 ? 'server' : 'servers'} at ${namesText(addresses)}`

export const DCS = {
  dcs_silent: concluded<{
    readonly teller: string
    readonly forMs: number
    readonly isRaft: boolean
    readonly hasFailsafe: boolean
    /** These may have led, and an asynchronous replica can take over as soon as the DCS answers. */
    readonly startFirst: readonly string[]
  }>({
    severity: 'error',
    meaning: 'The DCS does not answer.',
    remedy: '[Repair it](troubleshooting.md#the-dcs-does-not-answer).',
    say: ({ teller, forMs }) => `${teller} has heard nothing from the DCS for ${spanText(forMs)}`,
    remedies({ isRaft, hasFailsafe, startFirst }) {
      const start = `If ${namesText(startFirst, 'or')} is down, start it first, or a failover may lose its last commits.`
      const step = isRaft ? 'See matriarchctl raft status' : 'Restore access to the DCS'
      const effect = hasFailsafe
        ? 'failsafe_mode keeps the primary running only while every member answers it'
        : 'a primary that cannot renew its lease is demoted'
      return [
        ...startFirst.map((member) => propose('start_host', start, { member })),
        propose('repair_dcs', `${step}. Without the DCS there is no failover, and ${effect}.`),
      ]
    },
  }),
  raft_majority_lost: concluded<LostMajority>({
    code: ({ teller }) => (teller === null ? 'raft_waits' : 'dcs_silent'),
    severity: 'error',
    meaning: 'Too few Raft voters answer.',
    remedy: 'Start them.',
    say: ({ teller, present, absent, needed }) => ({
      headline: teller === null ? 'its agent waits for a Raft majority' : 'the Raft group has lost its quorum',
      detail: `${teller ?? 'it'} reaches ${present} of ${present + absent.length} voters, and ${needed} are needed`,
    }),
    remedies: (facts) => [
      ...facts.hosts.map((member) => propose('start_host', startVoters(facts), { member })),
      propose(
        'recover',
        `Only if they are lost for good, make sure that they are off (split-brain), and recover the cluster on ${facts.survivor ?? 'the host with the most data'}.`,
        {
          member: facts.survivor,
          command: 'matriarchctl recover',
          loses: unknownLoss('the commits that only the lost hosts have'),
        },
      ),
    ],
  }),
  no_dcs: concluded<{ readonly forMs: number; readonly isDiskStalled: boolean; readonly isRaft: boolean }>({
    severity: 'error',
    meaning: 'One member does not reach the DCS.',
    remedy: 'Check its network.',
    causes: { own: ['raft_storage'] },
    say: ({ forMs }) => ({
      headline: `it has heard nothing from the DCS for ${spanText(forMs)}`,
      summary: 'it hears nothing from the DCS',
    }),
    remedies({ isDiskStalled, isRaft }) {
      const step = isDiskStalled
        ? `Repair its disk first${isRaft ? ': the embedded Raft cannot work without it' : ''}`
        : 'Check the network between its host and the DCS, and its log for a starved agent'
      const text = `${step}. Until then it can neither renew the leader lock nor take it.`
      return [propose(isDiskStalled ? 'repair' : 'repair_network', text)]
    },
  }),
  voter_absent: concluded<{
    readonly teller: string
    readonly absent: readonly string[]
    readonly lost: readonly LostHost[]
  }>({
    severity: 'warning',
    meaning: 'A Raft voter is absent.',
    remedy: 'Start or replace it.',
    say: ({ teller, absent }) =>
      `${teller} does not reach the Raft ${absent.length === 1 ? 'voter' : 'voters'} at ${namesText(absent)}`,
    remedies: ({ absent, lost }) => [
      ...absent.map((member) => propose('start_host', 'Start the agent there, or repair the network.', { member })),
      ...lost.flatMap(removeLostHost),
    ],
  }),
  dcs_server_absent: concluded<{
    readonly teller: string
    readonly down: readonly string[]
    readonly unknown: readonly string[]
    readonly total: number
    /** Which further loss would stop all writes. */
    readonly risk: string | null
  }>({
    severity: ({ down, risk }) => (down.length > 0 && risk !== null ? 'warning' : 'note'),
    meaning: 'An etcd server is down or cut off.',
    remedy: 'Start it.',
    say: ({ teller, down, unknown, total, risk }) =>
      down.length === 0
        ? {
            headline: `the state of ${servers(unknown)} is unknown`,
            detail: `${teller} gets no answer there, and no other server tells`,
          }
        : {
            headline: `${servers(down)} ${down.length === 1 ? 'is' : 'are'} down or cut off from the others`,
            detail: `${total - down.length - unknown.length} of ${total} are up, and its quorum is ${Math.floor(total / 2) + 1}${risk === null ? '' : `, so ${risk}`}`,
          },
    remedies: ({ down, risk }) => [
      propose(
        'repair_dcs',
        down.length === 0
          ? 'Check it with etcdctl endpoint health --cluster.'
          : `Start the DCS there, or repair the network.${risk === null ? '' : ' Until then, shut down no other host.'}`,
      ),
    ],
  }),
  join_unfinished: concluded<{ readonly host: string }>({
    code: 'status',
    severity: 'warning',
    meaning: 'An added host has not joined.',
    remedy: 'Start its agent.',
    say: ({ host }) => ({
      headline: 'member add is unfinished',
      detail: `the host ${host} has not joined the Raft group`,
    }),
    remedies: ({ host }) => [
      propose('start_host', 'Install the files that it wrote on that host, and start the agent there.'),
      propose('remove_member', 'If the address is wrong, remove it.', {
        command: commandLine`matriarchctl member remove ${host}`,
      }),
    ],
  }),
}
