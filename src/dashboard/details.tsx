import { bytesText, spanText } from '../cluster/text/quantities.ts'
import type { ClusterState } from '../diagnostics/status/state.ts'

/**
 * Shows background details, such as the leader lock, the DCS and storage. A DBA does not need them to know what to do. They include the connected
 * routers and the age of the last backup.
 */
export function Details({ state }: { readonly state: ClusterState }) {
  return (
    <>
      <div class="pair">
        <section aria-labelledby="lock">
          <h2 id="lock">Leader lock, DCS and failover</h2>
          <dl>
            {lockAndFailoverRows(state).map(([name, value]) => [
              <dt key={name}>{name}</dt>,
              <dd key={`${name}=`}>{value}</dd>,
            ])}
          </dl>
        </section>
        <Storage state={state} />
      </div>
      <div class="pair">
        <section aria-labelledby="routers">
          <h2 id="routers">Routers</h2>
          <p>{routersText(state)}</p>
        </section>
        <section aria-labelledby="window">
          <h2 id="window">Backups and recovery window (PITR)</h2>
          <p>{lastBackupText(state)}</p>
          <ul>
            {state.recoveryWindow.map((line) => (
              <li key={line}>{line}</li>
            ))}
          </ul>
        </section>
      </div>
    </>
  )
}

function routersText({ routers, lockOwner }: ClusterState): string {
  if (routers === null) return 'Unknown: no leader has reported them.'
  return routers.length === 0
    ? `None is connected to ${lockOwner}.`
    : `Connected to ${lockOwner}: ${routers.join(', ')}`
}

function lastBackupText({ backups }: ClusterState): string {
  if (backups === null) return 'Unknown: no leader has reported on backups that Matriarch manages.'
  return backups.lastMsAgo === null
    ? 'There is no usable backup.'
    : `The last backup finished ${spanText(backups.lastMsAgo)} ago.`
}

/** The labels and texts of the first section. The DCS row says when the member that serves this page last heard from the DCS. */
function lockAndFailoverRows(state: ClusterState): readonly (readonly [string, string])[] {
  const { settings, sync, members, lockOwner, storeHeardMsAgo, planned, teller: reportingMember } = state
  const leader = members.find(({ isLeader }) => isLeader)
  const leaseLeftMs = leader?.leaseLeftMs
  const lease = leaseLeftMs == null ? '' : `, expires in ${spanText(leaseLeftMs)} unless renewed`
  // In quorum mode, up to `sync.quorum` voters may lack an acknowledged commit, so a successor must compare its WAL with that many others.
  const quorum = sync?.quorum ? `, ${sync.quorum} of them must confirm a successor` : ''
  const restarts = members.flatMap(({ name, scheduledRestart }) =>
    scheduledRestart ? [`${name} at ${scheduledRestart}`] : [],
  )
  return [
    ['Leader lock', lockOwner === null ? 'not held' : `${lockOwner}, TTL ${spanText(settings.ttlMs)}${lease}`],
    ['DCS', `last response ${spanText(storeHeardMsAgo)} ago, at ${reportingMember}`],
    ['Automatic failover', settings.paused ? 'OFF: the cluster is paused' : 'on'],
    ...(state.fastFailover ? [['Fast failover', state.fastFailover] as const] : []),
    [
      'Failsafe mode',
      settings.failsafe
        ? 'on: in a DCS outage the primary stays while it reaches all members'
        : 'off: a DCS outage demotes the primary',
    ],
    [
      'Synchronous replication',
      settings.sync === 'off' ? 'off' : `${settings.sync}${settings.strict ? ', strict' : ''}`,
    ],
    ...(sync ? [['Synchronous members', `${[sync.leader, ...sync.voters].join(', ')}${quorum}`] as const] : []),
    ['Scheduled switchover', planned ? `at ${planned.at}${planned.to === null ? '' : ` to ${planned.to}`}` : 'none'],
    ['Scheduled restarts', restarts.join(', ') || 'none'],
  ]
}

function Storage({ state: { members } }: { readonly state: ClusterState }) {
  const slots = members.flatMap(({ name, slots: own }) => own.map((slot) => ({ member: name, ...slot })))
  const disks = members.flatMap(({ name, disks: own }) => own.map((disk) => ({ member: name, ...disk })))
  // An inactive slot that retains no WAL is left out.
  const shown = slots.filter(({ isActive, heldBytes }) => isActive || (heldBytes ?? 0) > 0)
  return (
    <section aria-labelledby="storage">
      <h2 id="storage">Disks and replication slots</h2>
      <ul>
        {disks.map(({ member, of, freeBytes, totalBytes, fullInMs }) => (
          <li key={`${member} ${of}`}>
            {member}, {of === 'wal' ? 'WAL' : of}: {bytesText(freeBytes)} free of {bytesText(totalBytes)}
            {fullInMs === null ? '' : `, full in ${spanText(fullInMs)} at this rate`}
          </li>
        ))}
        {shown.map(({ member, name, isActive, heldBytes, walStatus }) => (
          <li key={`${member} slot ${name}`}>
            {member}, slot {name}: retains {bytesText(heldBytes ?? 0)} of WAL, {isActive ? 'active' : 'inactive'}
            {walStatus === null || walStatus === 'reserved' ? '' : `, ${walStatus}`}
          </li>
        ))}
      </ul>
    </section>
  )
}
