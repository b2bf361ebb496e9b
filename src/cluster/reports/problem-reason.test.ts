import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemberProblems, type ProblemCode, parseProblems, problemsJson } from './member-problem.ts'
import { type ProblemReason, reasonsOf } from './problem-reason.ts'

/** Earlier releases publish exactly these texts, so no row may be reworded. */
const RELEASED: readonly (readonly [ProblemCode, string, readonly ProblemReason[]])[] = [
  [
    'bootstrap_waits',
    'n3 is absent and may hold the data of an earlier cluster. Waiting for its agent to start',
    ['members_absent'],
  ],
  ['bootstrap_waits', 'a member has data that were set aside for a copy. Stop its agent, and move them back', []],
  [
    'cannot_reach_leader',
    'it does not stream, and nothing shows that WAL is missing: timeout',
    ['wal_not_known_missing'],
  ],
  [
    'cannot_reach_leader',
    "it does not stream although n1 has the WAL that it needs. Its PostgreSQL's log says why",
    ['cause_in_log'],
  ],
  ['cannot_copy', 'no copy is made: the old data cannot be set aside: EACCES', ['old_data_immovable']],
  ['cannot_copy', '/data can be neither deleted nor moved aside: EBUSY', ['old_data_immovable']],
  ['cannot_copy', "no copy of the cluster's data could be made: connection refused", []],
  [
    'parameter_refused',
    "PostgreSQL refuses shared_preload_libraries = 'x'; the last good values stay in force",
    ['preload_library_refused'],
  ],
  ['parameter_refused', "PostgreSQL refuses work_mem = 'x'; the last good values stay in force", []],
  [
    'cannot_start',
    'PostgreSQL cannot be started: /data is half rewound, and cannot be moved aside: EBUSY',
    ['half_rewound_immovable'],
  ],
  ['cannot_start', 'PostgreSQL cannot be started: /data is an unfinished copy, and cannot be moved aside: EBUSY', []],
  [
    'cannot_start',
    'PostgreSQL ends while it starts. Its last FATAL line says why: in the output of the agent (journalctl), or in log_directory',
    ['cause_in_log'],
  ],
  [
    'archive_fails',
    'archive_command fails for 000000010000000000000003. The log of PostgreSQL says why',
    ['cause_in_log'],
  ],
  [
    'disk_full',
    'the disk of its WAL (pg_wal) is full: make room, PostgreSQL cannot write. Never delete files in pg_wal',
    ['disk_of_postgres', 'no_space'],
  ],
  [
    'disk_full',
    'the disk of its data directory is almost full: make room before PostgreSQL ends',
    ['disk_of_postgres'],
  ],
  [
    'disk_full',
    'the disk of its data directory has no free inodes: move other files away (see df -i). Never delete files in pg_wal',
    ['disk_of_postgres', 'no_inodes'],
  ],
  [
    'disk_full',
    'the disk of its Raft log (raft.data_dir) is full: make room, or this member loses the DCS',
    ['no_space'],
  ],
  [
    'cannot_rewind',
    "its data (timeline 1, 0/3000060) are not in the leader's history, and were not repaired: use_pg_rewind is off. A new copy helps: matriarchctl reinit",
    ['new_copy_helps'],
  ],
  [
    'cannot_reach_leader',
    'it lacks WAL (removed). Not rebuilt: rebuild_replicas is off. The leader has all its commits, and a new copy helps: matriarchctl reinit',
    ['new_copy_helps'],
  ],
  [
    'cannot_reach_leader',
    'it lacks WAL (removed). Not rebuilt: rebuild_replicas is off. It cannot start without that WAL. Copy its data directory, then run matriarchctl reinit',
    [],
  ],
]

test('the problem texts of earlier releases are mapped to their reasons', () => {
  for (const [code, text, reasons] of RELEASED) assert.deepEqual(reasonsOf({ code, text }), reasons, text)
})

test("reason codes are derived from a problem's text only for the matching problem code, so a text about half-rewound data in a backup_fails problem gives none", () => {
  assert.deepEqual(reasonsOf({ code: 'backup_fails', text: '/data is half rewound, and cannot be moved aside' }), [])
})

function received(...report: Parameters<MemberProblems['report']>): readonly ProblemReason[] {
  const problems = new MemberProblems()
  problems.report(...report)
  return parseProblems(problemsJson(problems.list)['problems']).flatMap(reasonsOf)
}

test("a current agent's problem has only the reasons that it publishes, whatever its text says", () => {
  assert.deepEqual(received('cannot_rewind', { text: 'other words', reasons: ['new_copy_helps'] }), ['new_copy_helps'])
  for (const [code, text] of RELEASED) assert.deepEqual(received(code, text), [], text)
})

test('a reason that is unknown, malformed or of another code is left out', () => {
  const reasons = ['of_a_later_release', 5, 'new_copy_helps', 'no_space']
  assert.deepEqual(parseProblems([{ code: 'disk_full', text: 'x', reasons }]).flatMap(reasonsOf), ['no_space'])
})
