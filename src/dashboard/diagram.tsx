import { progressText, type RunningWork, shareDone } from '../cluster/reports/work-progress.ts'
import { bytesText, spanText } from '../cluster/text/quantities.ts'
import type { ClusterState, MemberState } from '../diagnostics/status/state.ts'
import { roleCell } from '../diagnostics/status/views/member-texts.ts'
import { type LinkKind, type TopologyNode, topologyOf } from '../diagnostics/status/views/topology.ts'

const LINKS: Readonly<Record<LinkKind, string>> = {
  sync: 'sync',
  quorum: 'quorum',
  async: 'async',
  streaming: 'streaming',
  none: 'not streaming',
}

/**
 * Draws each replica below its upstream member. The lists are nested, so that a screen reader gets the same tree; the style sheet draws the
 * arrows.
 */
export function Diagram(props: Pick<ClusterState, 'members' | 'lockOwner'> & { readonly maximumLag: number }) {
  return (
    <section aria-labelledby="replication" class="diagram">
      <h2 id="replication">Replication</h2>
      <Boxes nodes={topologyOf(props)} maximumLag={props.maximumLag} label="Members without an upstream" />
    </section>
  )
}

/** One level of the tree. A node without a `member` is an upstream outside the cluster, of which only the address is known. */
function Boxes(props: {
  readonly nodes: readonly TopologyNode[]
  readonly maximumLag: number
  readonly label: string
}) {
  const { nodes, maximumLag, label } = props
  return (
    <ul aria-label={label}>
      {nodes.map(({ name, member, link, downstream }) => (
        <li key={name}>
          {link && member && <Link link={link} member={member} maximumLag={maximumLag} />}
          {member ? (
            <Box member={member} />
          ) : (
            <div class="box">
              <b>{name}</b>
              <small>upstream address</small>
            </div>
          )}
          {downstream.length > 0 && <Boxes nodes={downstream} maximumLag={maximumLag} label={`Replicas of ${name}`} />}
        </li>
      ))}
    </ul>
  )
}

/** Labels the arrow from a replica's upstream with the kind of replication, such as synchronous, and the replay lag. */
function Link(props: { readonly link: LinkKind; readonly member: MemberState; readonly maximumLag: number }) {
  const { link, member, maximumLag } = props
  const lag = member.replayedBehind ?? member.receivedBehind
  const isHigh = lag !== null && lag > maximumLag
  return (
    <div class={`link ${link}`}>
      <b>{member.answers ? LINKS[link] : 'no contact'}</b>
      <small class={isHigh ? 'high' : ''}>{lag === null ? '' : `${isHigh ? '! ' : ''}lag ${bytesText(lag)}`}</small>
    </div>
  )
}

/** One member, with its role, state, stalls and running work. An unreachable member shows its role only if that is more than a plain replica. */
function Box({ member }: { readonly member: MemberState }) {
  const { name, state, answers, isLeader, silentForMs, timeline, stalls, work } = member
  const role = roleCell(member)
  const [kind, sign] = !answers
    ? ['lost', '✖ ']
    : stalls.length > 0
      ? ['stalled', '! ']
      : isLeader
        ? ['leader', '★ ']
        : ['', '']
  return (
    <div class={`box ${kind}`} role="group" aria-label={name}>
      <b>
        <span aria-hidden="true">{sign}</span>
        {name}
      </b>{' '}
      {answers || role !== 'replica' ? role : ''}
      {answers ? (
        <small>
          {state}
          {timeline === null ? '' : `, timeline ${timeline}`}
        </small>
      ) : (
        <small class="high">unreachable{silentForMs === null ? '' : ` for ${spanText(silentForMs)}`}</small>
      )}
      {stalls.map((words, i) => (
        <small key={i} class="high">
          {words}
        </small>
      ))}
      {work.map((one) => (
        <Work key={one.operation} work={one} />
      ))}
    </div>
  )
}

function Work({ work }: { readonly work: RunningWork }) {
  const share = shareDone(work)
  const label = `${work.operation}, ${work.step}`
  return (
    <small>
      {share !== null && <progress value={share} aria-label={label} />}
      {label}: {progressText(work)}
    </small>
  )
}
