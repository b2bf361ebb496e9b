import { DUTIES } from '../../../src/ha/situation/duties.ts'
import { type Facts, situationOf } from '../../../src/ha/situation/situation.ts'

type Event = readonly [label: string, changes: Partial<Facts>]

const STANDBY: Facts = {
  server: 'running',
  lock: 'held by another',
  role: 'standby',
  isPaused: false,
  isStandbyCluster: false,
}
const PRIMARY: Facts = { ...STANDBY, lock: 'renewed', role: 'primary' }
const EMPTY: Facts = { ...STANDBY, server: 'unusable' }
const REJOINS: Event = ['restarts as a standby', { ...STANDBY, server: 'busy' }]

/**
 * The paths through the diagram: each has initial facts, and events that change them. The agent's own function derives the situations from those
 * facts, so the diagram stays true to the code.
 */
const STORIES: readonly (readonly [Facts, ...Event[]])[] = [
  [EMPTY, ['creates a cluster', { server: 'bootstrapping' }], ['takes the lock', PRIMARY]],
  [EMPTY, ['copies the leader', { server: 'busy' }], ['action ends', STANDBY]],
  [STANDBY, ['wins the election', { lock: 'won' }], ['checks pass', { server: 'busy' }], ['action ends', PRIMARY]],
  [{ ...PRIMARY, server: 'busy' }, ['replay is slow', { ...PRIMARY, role: 'promoting' }], ['replay ends', PRIMARY]],
  [STANDBY, ['election is put off', { lock: 'deferred' }], ['leader returns', STANDBY]],
  [PRIMARY, ['switchover or restart', { server: 'busy' }], ['releases the lock', { lock: 'free', role: 'standby' }]],
  [PRIMARY, ['loses the lock', { lock: 'lost' }], REJOINS],
  [PRIMARY, ['DCS is silent', { lock: 'unknown' }], ['is demoted', { role: 'standby' }], ['DCS returns', STANDBY]],
  [PRIMARY, ['is killed on a hung disk', { server: 'unkillable' }], ['processes exit', { server: 'stopped' }], REJOINS],
  [
    PRIMARY,
    ['crashes', { server: 'stopped' }],
    ['starts in place', { server: 'busy' }],
    ['start is slow', { server: 'opening' }],
    ['opens', PRIMARY],
  ],
  [
    { ...PRIMARY, server: 'busy' },
    ['start fails', { server: 'failed to start', lock: 'idle' }],
    ['releases the lock', { server: 'stopped', lock: 'free' }],
    ['starts as a standby', { server: 'busy', role: 'standby' }],
    ['start fails', { server: 'failed to start' }],
  ],
  [
    PRIMARY,
    ['standby_cluster is set', { isStandbyCluster: true }],
    ['is demoted', { role: 'standby' }],
    ['standby_cluster is removed', { isStandbyCluster: false }],
  ],
  [{ ...PRIMARY, isPaused: true }, ['DBA stops it in a pause', { server: 'stopped' }], ['resume', { isPaused: false }]],
  [
    { ...PRIMARY, isPaused: true },
    ['DBA demotes it in a pause', { role: 'standby', lock: 'idle' }],
    ['releases the lock', { lock: 'stood back' }],
    ['DBA promotes it in a pause', { role: 'primary', lock: 'held by another' }],
    ['resume', { isPaused: false }],
  ],
  [
    { ...STANDBY, server: 'stopped', isPaused: true },
    ['DBA starts a PITR', { server: 'restoring' }],
    ['recovery ends', PRIMARY],
  ],
  [
    { ...STANDBY, server: 'closed' },
    ['demote-cluster --rejoin', { server: 'rejoining', isStandbyCluster: true }],
    ['data are set aside', { server: 'unusable' }],
  ],
  [{ ...STANDBY, server: 'closed' }, ['partner was not promoted', { server: 'stopped' }]],
]

const id = (situation: string): string => situation.replaceAll(' ', '_')

function arrows([first, ...events]: (typeof STORIES)[number]): readonly string[] {
  let facts = first
  return events.map(([label, changes]) => {
    const from = situationOf(facts)
    facts = { ...facts, ...changes }
    return `  ${id(from)} --> ${id(situationOf(facts))}: ${label}`
  })
}

export function situationsReference(): string {
  const duties = Object.entries(DUTIES)
  return [
    '| Situation | Meaning and duty |',
    '|---|---|',
    ...duties.map(([situation, { says }]) => `| ${situation} | ${says} |`),
    '',
    '```mermaid',
    'stateDiagram-v2',
    ...duties.map(([situation]) => `  ${id(situation)}: ${situation}`),
    ...new Set(STORIES.flatMap(arrows)),
    '```',
    '',
  ].join('\n')
}
