import { bytesText, spanText } from '../cluster/text/quantities.ts'
import type { Witness } from '../diagnostics/status/reading/read-state.ts'
import type { ClusterState, MemberState } from '../diagnostics/status/state.ts'
import { roleCell, takeoverCell, witnessWords } from '../diagnostics/status/views/member-texts.ts'
import { type TreeEntry, treesOf } from '../diagnostics/status/views/trees.ts'
import { MemberActions } from './actions.tsx'
import type { Model } from './model.ts'

export function Members({ model, state }: { readonly model: Model; readonly state: ClusterState }) {
  return (
    <section aria-labelledby="members">
      <h2 id="members">Members</h2>
      <table class="members">
        <thead>
          <tr>
            <th scope="col">Member</th>
            <th scope="col" class="wide">
              Role
            </th>
            <th scope="col">State</th>
            <th scope="col" class="wide">
              Upstream
            </th>
            <th scope="col">Lag</th>
            <th scope="col" class="wide">
              WAL rate
            </th>
            <th scope="col">Could take over</th>
          </tr>
        </thead>
        <tbody>
          {asReplicationTree(state.members).map(({ item, depth }) => (
            <Row key={item.name} model={model} state={state} member={item} depth={depth} />
          ))}
          {state.witnesses.map((witness) => (
            <WitnessRow key={witness.address} witness={witness} />
          ))}
        </tbody>
      </table>
    </section>
  )
}

/** Orders the members as a tree, with each below the member from which it gets its WAL. The leader's tree comes first. */
function asReplicationTree(members: readonly MemberState[]): readonly TreeEntry<MemberState>[] {
  const trees = treesOf(
    members,
    ({ name }) => name,
    ({ upstream, isLeader }) => (isLeader ? null : upstream),
  )
  return trees.toSorted((a, b) => Number(b[0]?.item.isLeader ?? 0) - Number(a[0]?.item.isLeader ?? 0)).flat()
}

/** Draws the indentation and the corner in front of a child row. */
export function Branch({ depth }: { readonly depth: number }) {
  return depth === 0 ? null : <span aria-hidden="true">{`${'\u2002'.repeat(Math.min(depth, 6) - 1)}└ `}</span>
}

function Row({
  model,
  state,
  member,
  depth,
}: {
  readonly model: Model
  readonly state: ClusterState
  readonly member: MemberState
  readonly depth: number
}) {
  const { name, answers, silentForMs, isLeader, upstream, timeline, address } = member
  const role = roleCell(member)
  const silent = silentForMs === null ? 'unreachable' : `unreachable for ${spanText(silentForMs)}`
  return (
    <tr class={answers ? '' : 'gone'}>
      <th scope="row">
        <Branch depth={depth} />
        <span aria-hidden="true">{isLeader ? '★ ' : answers ? '' : '✖ '}</span>
        {name}
        <small class="wide">{address}</small>
        <MemberActions state={state} member={member} />
      </th>
      <td class="wide">{role}</td>
      <td class="state">
        <span class="narrow">{role}, </span>
        {answers ? member.state : silent}
        {timeline !== null && <small class="wide">timeline {timeline}</small>}
      </td>
      <td class="wide">{upstream ?? ''}</td>
      <td>{member.hasDiverged ? 'diverged' : behindText(member, rateOf(model, name), leaderRate(model, state))}</td>
      <td class="wide">{rateText(rateOf(model, name))}</td>
      <td>{takeoverCell(member)}</td>
    </tr>
  )
}

function WitnessRow({ witness }: { readonly witness: Witness }) {
  const [address, role, state] = witnessWords(witness)
  return (
    <tr class={witness.isConnected ? '' : 'gone'}>
      <th scope="row">{address}</th>
      <td class="wide">{role}</td>
      <td class="state">
        <span class="narrow">{role}, </span>
        {state}
      </td>
      <td class="wide" />
      <td />
      <td class="wide" />
      <td />
    </tr>
  )
}

function rateOf({ rates }: Model, name: string): number | null {
  return rates.get(name) ?? null
}

function leaderRate(model: Model, { members }: ClusterState): number {
  return rateOf(model, members.find(({ isLeader }) => isLeader)?.name ?? '') ?? 0
}

function rateText(rate: number | null): string {
  return rate === null ? '' : `${bytesText(rate)}/s`
}

/**
 * Describes a replica's receive lag, its replay lag if that is greater, and for a lag of over 1 MB when it will have caught up.
 * @param rate the bytes of WAL per second by which the replica advances
 * @param leader the same rate for the leader
 */
function behindText({ receivedBehind, replayedBehind }: MemberState, rate: number | null, leader: number): string {
  if (receivedBehind === null) return ''
  if (receivedBehind === 0 && (replayedBehind ?? 0) === 0) return '0 B'
  const gain = (rate ?? 0) - leader
  const eta = receivedBehind > 1_000_000 && gain > 0 ? `, caught up in ${spanText((receivedBehind / gain) * 1000)}` : ''
  const replayed =
    replayedBehind !== null && replayedBehind > receivedBehind ? `, replay ${bytesText(replayedBehind)}` : ''
  return `${bytesText(receivedBehind)}${replayed}${eta}`
}
