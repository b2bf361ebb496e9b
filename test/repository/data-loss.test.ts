/*
 * Lists every place that empties, overwrites or rewinds a member's data, or advises a person to, with the proof that it has at that moment. A new
 * place fails this test until it is listed.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'

const DESTROYS =
  /\b(removeDataDirectory|moveDataDirectoryAside|deleteReplacedData|removeSynced|runPgRewind|emptyOutsideDirectories|copies\.make|dataDirectory\.(remove|moveAside))\(|rm\(join\((dataDir|this\.path), name\), \{ recursive/

const DESTROYERS: Readonly<Record<string, string>> = {
  'agent/adopt/take-step.ts': 'It empties only a server without tables, after it has copied the files.',
  'agent/upgrade/in-place.ts': "The upgrade's record names these data, and the upgraded leader has just answered.",
  'ha/bootstrap/bootstrap.ts': 'It renames the data of its own failed bootstrap.',
  'ha/recovery/clone.ts': 'The source has answered after the last replica method failed.',
  'ha/recovery/replace-data.ts': 'The source has answered after the trial backup and the saving of diverged WAL.',
  'postgres/bootstrap-marker.ts': 'The marker shows that its own failed bootstrap has made these data.',
  'postgres/clone/base-backup.ts': 'Outside the data directory it empties only what its own failed backup has filled.',
  'postgres/clone/clone.ts': 'The source answers again before each later method that finds old files.',
  'postgres/clone/custom-method.ts': 'For a delta restore it reduces only data that the copy would delete anyway.',
  'postgres/clone/replacement.ts': 'The present leader has all WAL that the leader had when the data were set aside.',
  'postgres/rewind/server-recovery.ts': 'Diverged WAL is saved, and pg_rewind writes only while it reads a primary.',
  'postgres/rewind/start-guard.ts': 'It deletes only files without pg_control, and renames a database.',
  'postgres/upgrade-folder.ts': 'It has just read a control file in the data directory.',
  'postgres/wal/wal-place.ts': 'It deletes only the spare one of two copies that a move of the WAL has left.',
}
/** These define the operations, and decide nothing. */
const MEANS = [
  'postgres/clone/methods.ts',
  'postgres/clone/old-data.ts',
  'postgres/clone/outside-places.ts',
  'postgres/data-change/move-aside.ts',
  'postgres/data-change/remove.ts',
  'postgres/data-directory.ts',
  'postgres/rewind/pg-rewind.ts',
]

const ADVISES =
  /matriarchctl reinit|delete their data|Delete them if|until you empty it|out of raft\.data_dir|reinitialize this member|propose\(\s*'rejoin_site'/

const ADVISERS: Readonly<Record<string, string>> = {
  'cluster/problems/concluded/sites.ts': 'The DBA chooses the site, and a rejoin keeps the old data.',
  'cluster/problems/reported/dcs.ts': 'A check comes first, and a rejoin keeps the old data.',
  'cluster/problems/reported/following.ts':
    "A comparison with the leader's server shows that it has all commits; otherwise the advice begins with a copy.",
  'cluster/problems/reported/replication.ts': 'A check comes first.',
  'cluster/problems/reported/server.ts': 'The data are half rewound or half copied, and the advice requires a leader.',
  'ctl/upgrade/prepare.ts': 'It names the condition, which only the DBA can check.',
  'diagnostics/status/advice/actions.ts':
    '`reinit` asks the source again, and sets the old data aside if there is room.',
  'postgres/bootstrap-marker.ts': 'These are the data of a failed bootstrap.',
  'postgres/wal/wal-place.ts': 'The WAL is lost, and the advice requires a leader.',
  'raft/node/joining.ts': 'The data directory is kept. A standby that follows anyway saves its unreplayed WAL.',
}

function sourcesWith(pattern: RegExp): readonly string[] {
  const codeOf = (file: string): string => readFileSync(`src/${file}`, 'utf8').replace(/^\s*(\/\/|\/?\*).*$/gm, '')
  return readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && !/\.test\.ts$|testing\/|^cluster\/reports\//.test(file))
    .filter((file) => pattern.test(codeOf(file)))
    .sort()
}

test("each place that destroys a member's data is listed with its proof", () => {
  assert.deepEqual(sourcesWith(DESTROYS), [...Object.keys(DESTROYERS), ...MEANS].sort())
})

test("each place that advises giving up a member's data is listed with its proof", () => {
  assert.deepEqual(sourcesWith(ADVISES), Object.keys(ADVISERS).sort())
})
