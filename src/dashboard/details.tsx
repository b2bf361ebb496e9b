import { bytesText, spanText } from '../cluster/quantities.ts'
import type { Stretch } from '../diagnostics/incidents/lanes.ts'
import type { ClusterState } from '../diagnostics/status/state.ts'
import { clock } from './clock.ts'
import { DAY_MS } from './journals.ts'
import type { Model } from './model.ts'

/** What explains the first screen: nobody needs it to know what to do. */
export function Details({ model, state }: { readonly model: Model; readonly state: ClusterState }) {
  return (
    <>
      <Lanes model={model} state={state} />
      <section aria-labelledby="lock">
        <h2 id="lock">Lock, store and replication</h2>
        <dl>{facts(state).map(([name, value]) => [<dt key={name}>{name}</dt>, <dd key={`${name}=`}>{value}</dd>])}</dl>
      </section>
      <Storage state={state} />
    </>
  )
}

function facts(state: ClusterState): readonly (readonly [string, string])[] {
  const { settings, sync, members, lockOwner, storeHeardMsAgo, planned, teller } = state
  const leader = members.find(({ isLeader }) => isLeader)
  const left = leader?.leaseLeftMs
  const lease = left == null ? '' : `, ends in ${spanText(left)} unless it is renewed`
  const quorum = sync?.quorum ? `, ${sync.quorum} of them must confirm a successor` : ''
  const restarts = members.flatMap(({ name, scheduledRestart }) =>
    scheduledRestart ? [`${name} at ${scheduledRestart}`] : [],
  )
  return [
    ['Lock', lockOwner === null ? 'nobody has it' : `${lockOwner}, lease of ${spanText(settings.ttlMs)}${lease}`],
    ['Store', `${teller} heard it ${spanText(storeHeardMsAgo)} ago`],
    ['Automatic failover', settings.paused ? 'OFF: the cluster is paused' : 'on'],
    [
      'Without the store',
      settings.failsafe ? 'the leader goes on while all members agree' : 'the leader stops when its lease ends',
    ],
    [
      'Synchronous replication',
      settings.sync === 'off' ? 'off' : `${settings.sync}${settings.strict ? ', strict' : ''}`,
    ],
    ...(sync ? [['Have every commit', `${[sync.leader, ...sync.voters].join(', ')}${quorum}`] as const] : []),
    ['Planned switchover', planned ? `at ${planned.at}${planned.to === null ? '' : ` to ${planned.to}`}` : 'none'],
    ['Planned restarts', restarts.join(', ') || 'none'],
  ]
}

function Storage({ state: { members } }: { readonly state: ClusterState }) {
  const slots = members.flatMap(({ name, slots: own }) => own.map((slot) => ({ member: name, ...slot })))
  const disks = members.flatMap(({ name, disks: own }) => own.map((disk) => ({ member: name, ...disk })))
  const shown = slots.filter(({ isActive, heldBytes }) => isActive || (heldBytes ?? 0) > 0)
  return (
    <section aria-labelledby="storage">
      <h2 id="storage">Disks and slots</h2>
      <ul>
        {disks.map(({ member, of, freeBytes, totalBytes, fullInMs }) => (
          <li key={`${member} ${of}`}>
            {member}, {of === 'wal' ? 'WAL' : 'data'}: {bytesText(freeBytes)} free of {bytesText(totalBytes)}
            {fullInMs === null ? '' : `, full in ${spanText(fullInMs)} if it goes on like this`}
          </li>
        ))}
        {shown.map(({ member, name, isActive, heldBytes, walStatus }) => (
          <li key={`${member} slot ${name}`}>
            {member}, slot {name}: holds {bytesText(heldBytes ?? 0)} of WAL, {isActive ? 'in use' : 'not in use'}
            {walStatus === null || walStatus === 'reserved' ? '' : `, ${walStatus}`}
          </li>
        ))}
      </ul>
    </section>
  )
}

const HEIGHTS: Readonly<Record<Stretch['part'], number>> = { leads: 10, follows: 4, busy: 7 }

function Lanes({ model: { lanes }, state: { at } }: { readonly model: Model; readonly state: ClusterState }) {
  if (lanes.length === 0) return null
  const x = (ms: number): number => Math.max(0, 1000 - ((at - ms) / DAY_MS) * 1000)
  return (
    <section aria-labelledby="lanes">
      <h2 id="lanes">Last 24 hours</h2>
      <p>Thick: leads. Thin: follows. In between: busy or in trouble. Nothing: its agent did not run.</p>
      {lanes.map(({ member, lane }) => (
        <div class="lane" key={member}>
          <span>{member}</span>
          <svg viewBox="0 0 1000 10" preserveAspectRatio="none" role="img" aria-label={laneWords(member, lane)}>
            {lane.map(({ from, until, part }) => (
              <rect
                key={from}
                class={part}
                x={x(from)}
                width={Math.max(1.5, x(until) - x(from))}
                y={10 - HEIGHTS[part]}
                height={HEIGHTS[part]}
              >
                <title>{`${part} ${clock(from)} to ${clock(until)}`}</title>
              </rect>
            ))}
          </svg>
        </div>
      ))}
    </section>
  )
}

function laneWords(member: string, lane: readonly Stretch[]): string {
  const led = lane.filter(({ part }) => part === 'leads').map(({ from, until }) => `${clock(from)} to ${clock(until)}`)
  return led.length === 0 ? `${member} did not lead` : `${member} led ${led.slice(-5).join(', ')}`
}
