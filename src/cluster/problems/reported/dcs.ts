/* What a member reports about the DCS and about its partner site. Two sites share no leader lock, so one stays closed if the other may be promoted. */

import * as v from 'valibot'
import { commandLine } from '../../text/command-line.ts'
import { namesText } from '../../text/quantities.ts'
import { type Circumstances, line, lines, type Proposal, quote, reported, reportedInCases, when } from '../kind.ts'
import { propose, unknownLoss } from '../remedies.ts'
import type { Wording } from '../wording.ts'

function rejoin({ scope }: Circumstances, text: string): Proposal {
  return propose('rejoin_site', text, {
    command: commandLine`matriarchctl demote-cluster ${scope} --rejoin`,
    loses: unknownLoss('the commits that only this site has; they stay in its old data'),
  })
}

function keepOpen({ scope }: Circumstances, condition: string): Proposal {
  return propose('edit_config', `${condition}, open this site.`, {
    command: commandLine`matriarchctl edit-config ${scope} --set partner_site.keep_open=true`,
    loses: unknownLoss('every commit that the partner site has taken as a primary, or still takes (split-brain)'),
  })
}

function noNewCluster(detail: string, advice?: string): Wording {
  return { headline: 'No new cluster is created', detail, ...(advice && { advice }) }
}

export const DCS = {
  raft_waits: reported(
    { because: line, partners: lines },
    {
      meaning: 'The agent waits for its [Raft group](choose-dcs.md#built-in-raft).',
      remedy: 'Run `matriarchctl status` on its host.',
      say: ({ because }) => ({ headline: 'its agent waits for the Raft group', detail: because }),
      remedies({ facts, manual }) {
        if (!facts) return [manual]
        const check = `Check that the agents at ${namesText(facts.partners)} run, and can be reached.`
        return facts.partners.map((member) => propose('start_host', check, { member }))
      },
    },
  ),
  raft_outsider: reported(
    { addresses: lines, isRecovered: v.boolean() },
    {
      meaning: 'A host has the log of another Raft group, and stays out.',
      remedy:
        'It may hold the real data. See [what lets it join](disaster-recovery.md#another-groups-log), or [take it back](disaster-recovery.md#most-hosts-are-lost).',
      isShared: 'always',
      subjects: ({ addresses }) => addresses,
      say: ({ addresses, isRecovered }) =>
        isRecovered
          ? {
              headline: `${addresses.join(', ')}: stays out with its Raft log from before matriarchctl recover`,
              joint: ', ',
              detail: 'and may hold commits that the cluster lacks',
              advice: 'Copy its data directory, and read docs/disaster-recovery.md before you take it back',
            }
          : {
              headline: `${addresses.join(', ')}: stays out with the Raft log of another group, and may hold the real data`,
              detail: 'do not empty it',
              advice: `If the members here have no data, run matriarchctl recover there; see "Another group's log" in docs/disaster-recovery.md`,
            },
    },
  ),
  raft_replaced: reported(
    { address: line, survivor: line },
    {
      meaning: '`matriarchctl recover` has left this member out.',
      remedy:
        'It may hold commits that the cluster lacks. Copy its data directory, then [take it back](disaster-recovery.md#most-hosts-are-lost).',
      say: ({ address, survivor }) =>
        `matriarchctl recover has replaced this member's Raft group, so it stays out and runs no PostgreSQL. It may hold commits that the cluster lacks. To take it back, run on ${survivor}: matriarchctl raft add ${address}`,
    },
  ),
  raft_storage: reported(
    { error: line, isOnlySlow: v.boolean() },
    {
      meaning: 'The Raft log cannot be written, so the member neither votes nor takes the leader lock.',
      remedy:
        'Free up space on the disk of `raft.data_dir`. After another error, repair the disk and restart the agent.',
      causes: { own: ['disk_stalled'] },
      // With a log that is only slow, a member can keep a leader lock that it has.
      say: ({ error, isOnlySlow }) => ({
        headline: `it can neither vote nor ${isOnlySlow ? 'take' : 'hold'} the leader lock, its Raft log fails`,
        detail: error,
      }),
    },
  ),
  bootstrap_waits: reportedInCases(
    {
      has_data: when({ member: line }, ({ member }) => noNewCluster(`${member} has data`)),
      earlier_raft_log: when({}, () =>
        noNewCluster('a member has the Raft log of an earlier group, and may have its data'),
      ),
      unreadable: when({ member: line }, ({ member }) => noNewCluster(`${member} cannot read its data directory`)),
      old_data: when({}, () =>
        noNewCluster('a member has data that were set aside for a copy', 'Stop its agent, and move them back'),
      ),
      absent: when({ members: lines }, ({ members }) => {
        const [is, its] = members.length === 1 ? ['is', 'its agent'] : ['are', 'their agents']
        return noNewCluster(
          `${namesText(members)} ${is} absent and may hold the data of an earlier cluster`,
          `Waiting for ${its} to start`,
        )
      }),
      refused: when({ because: quote }, ({ because }) => noNewCluster(because)),
    },
    {
      meaning:
        'No cluster is [created](choose-dcs.md#creating-the-cluster), because another member may have data or a password is unfit.',
      remedy: 'Start the member that has the data, or correct the named passwords.',
      reasons: ['members_absent'],
      isShared: 'always',
      remedies: ({ reasons, usual }) =>
        reasons.includes('members_absent')
          ? [
              propose('start_host', 'Start the absent agents.'),
              propose(
                'bootstrap',
                'Only if a host is gone for good and had no data that you need, create the cluster without it.',
                {
                  command: 'matriarchctl bootstrap',
                  loses: unknownLoss('any data on that host'),
                },
              ),
            ]
          : [usual],
    },
  ),
  dcs_outdated: reported(
    { objection: quote },
    {
      meaning:
        'The DCS is older than the data, as after a restore from a snapshot, so the member does not take the leader lock.',
      remedy:
        'Start all members. A [manual failover](troubleshooting.md#the-dcs-does-not-answer) loses the commits that only an absent member has.',
      // The rule of the election words its objection, which the journal has too.
      say: ({ objection }) => objection,
    },
  ),
  dcs_write_fails: reported(
    { error: line },
    {
      meaning: 'Writes to the DCS fail, which prevents failover.',
      remedy: 'Check its [quota, disk and permissions](troubleshooting.md#the-dcs-does-not-answer).',
      isShared: 'if alike',
      causes: { own: ['no_dcs', 'raft_storage'], any: ['dcs_silent'] },
      say: ({ error }) => ({ headline: 'Writes to the DCS fail, and a failover needs them', detail: error }),
    },
  ),
  site_replaced: reported(
    { evidence: line },
    {
      meaning: 'The partner site was promoted, so this one stays closed.',
      remedy:
        "[Bring it back](topologies.md#bring-a-lost-site-back) as a standby cluster. [Opening it](topologies.md#open-a-closed-site) gives up the partner's commits.",
      isShared: 'always',
      say: ({ evidence }) => ({ headline: 'this site stays closed to prevent split-brain', detail: evidence }),
      // A promotion does not show which site has the clients' newest commits, so a check comes first.
      remedies: (_, around) => [
        propose(
          'inspect',
          'Find out which site the clients have last written to. This one may have the newest data, as after a drill.',
        ),
        rejoin(around, 'If the partner site is production, make this site its standby cluster.'),
        keepOpen(
          around,
          'If the promotion was only a drill, and no client has written or can write to the partner site',
        ),
      ],
    },
  ),
  site_held: reported(
    { evidence: line },
    {
      meaning: 'The partner site may have been promoted, so this one starts no PostgreSQL.',
      remedy:
        'Repair the access to it. If it is still a standby cluster, you can [open this site](topologies.md#open-a-closed-site).',
      isShared: 'always',
      say: ({ evidence }) => ({ headline: 'this site stays closed until split-brain is ruled out', detail: evidence }),
      remedies: (_, around) => [
        propose(
          'repair',
          'If the partner is silent or sends an error, remove the cause; the agents keep asking. If a login or certificate is refused, correct the passwords, the CA or pg_hba, and reload.',
        ),
        rejoin(
          around,
          'Run matriarchctl list in the partner site. If it was promoted, rejoin it, which needs a working login.',
        ),
        keepOpen(around, 'Only if it is still a standby cluster'),
      ],
    },
  ),
  partner_in_doubt: reported(
    { evidence: line },
    {
      meaning: "In the last hour this site opened without proof of its partner's role.",
      remedy:
        'Run `matriarchctl list` in the partner site. If both have a primary, keep clients away from the lost one, and [bring it back](topologies.md#bring-a-lost-site-back).',
      say: ({ evidence }) => ({
        headline: 'this site was not kept closed, so check the partner site for split-brain',
        detail: evidence,
      }),
    },
  ),
  site_rejoin_waits: reported(
    { obstacle: line },
    {
      meaning: '`demote-cluster --rejoin` is blocked.',
      remedy:
        'Repair the access to the partner site, make room for a second copy, or move the old data away. The agent retries.',
      say: ({ obstacle }) => ({
        headline: 'it cannot rejoin the partner site yet, and its data are unchanged',
        detail: obstacle,
      }),
    },
  ),
}
