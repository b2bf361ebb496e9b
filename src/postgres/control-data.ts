/*
 * Reads PostgreSQL's control file: in full through pg_controldata, and a few fields straight from `global/pg_control`.
 */
import { join } from 'node:path'
import { type Lsn, parseLsn } from '../cluster/wal/lsn.ts'
import { parseTimeline } from '../cluster/wal/timeline.ts'
import type { WalSizes } from '../pg-tools/wal-record.ts'
import type { ControlData } from '../ports/postgres-data.ts'
import { readPart } from './files.ts'
import type { Commands } from './tools/command-runner.ts'

/** The agent parses the output of tools, so that must be in English. */
export const C_LOCALE = { LANG: 'C', LC_ALL: 'C' } as const

/** @returns `null` when pg_controldata cannot be run, or finds nothing it can read */
export async function readControlData(
  commands: Commands,
  dataDir: string,
  signal: AbortSignal,
): Promise<ControlData | null> {
  const result = await commands.tool('pg_controldata', [dataDir], { env: C_LOCALE, signal })
  return result.code === 0 ? parseControlData(result.stdout) : null
}

/** Reads the output of pg_controldata in the C locale. */
export function parseControlData(text: string): ControlData | null {
  const items: Record<string, string> = {}
  for (const line of text.split('\n')) {
    const colon = line.indexOf(':')
    // Older versions of pg_controldata begin the names of settings with "Current".
    if (colon > 0) items[line.slice(0, colon).replace('Current ', '')] = line.slice(colon + 1).trim()
  }
  const clusterState = items['Database cluster state']
  if (clusterState === undefined) return null
  const position = (key: string): Lsn | null => parseLsn(items[key] ?? null)
  return {
    systemIdentifier: items['Database system identifier'] ?? '',
    clusterState,
    checkpointLsn: position('Latest checkpoint location'),
    redoLsn: position("Latest checkpoint's REDO location"),
    checkpointTimeline: parseTimeline(items["Latest checkpoint's TimeLineID"]),
    minRecoveryLsn: position('Minimum recovery ending location'),
    minRecoveryTimeline: parseTimeline(items["Min recovery ending loc's timeline"]),
    walLogHints: items['wal_log_hints setting'] === 'on',
    dataChecksums: !['0', undefined].includes(items['Data page checksum version']),
    items,
  }
}

/** DBState of PostgreSQL's pg_control.h, as pg_controldata prints it. */
const CLUSTER_STATES = [
  'starting up',
  'shut down',
  'shut down in recovery',
  'shutting down',
  'in crash recovery',
  'in archive recovery',
  'in production',
] as const
export type ClusterState = (typeof CLUSTER_STATES)[number]

/** The index of the 4-byte word of `global/pg_control` that holds the cluster state. */
const STATE_WORD = 4

/**
 * The cluster state straight from the file `global/pg_control`: cheap enough to be asked every few milliseconds while
 * a server stops or is promoted. The state comes after the system identifier (8 bytes), the version of the file and
 * the catalogue version (4 each), in the byte order of the machine, in every PostgreSQL since 8.
 * @returns `null` when the file cannot be read or holds no known state; then ask pg_controldata
 */
export async function peekClusterState(dataDir: string): Promise<ClusterState | null> {
  const words = await peekControlFile(dataDir)
  return words ? (CLUSTER_STATES[words[STATE_WORD] as number] ?? null) : null
}

/** Reads the system identifier straight from `global/pg_control`. Unlike pg_controldata, this works for data of any PostgreSQL version. */
export async function peekSystemIdentifier(dataDir: string): Promise<string | null> {
  const words = await peekControlFile(dataDir)
  return words ? String(new BigUint64Array(words.buffer, 0, 1)[0]) : null
}

/** When PostgreSQL last updated the control file, in seconds since 1970. Unlike the file's own time, it survives a copy. */
export async function peekUpdateTime(dataDir: string): Promise<number | null> {
  // The time is the 8 bytes at offset 24, which end with the eighth 4-byte word.
  const words = await peekControlFile(dataDir, 8)
  return words ? Number(new BigInt64Array(words.buffer, 24, 1)[0]) : null
}

const PEEKED_WORDS = 6

async function peekControlFile(dataDir: string, count = PEEKED_WORDS): Promise<Uint32Array | null> {
  const part = await readPart(join(dataDir, 'global', 'pg_control'), 0, 4 * count).catch(() => null)
  return part?.bytesRead === 4 * count ? new Uint32Array(part.buffer.buffer) : null
}

/** The sizes of a WAL page and a WAL segment according to the control file, or else PostgreSQL's defaults. */
export function walSizes(control: ControlData | null): WalSizes {
  return {
    pageBytes: Number(control?.items['WAL block size']) || 8192,
    segmentBytes: Number(control?.items['Bytes per WAL segment']) || 16 * 2 ** 20,
  }
}

/**
 * The parameters that a hot standby must set at least as high as its control file records them. Otherwise it refuses to start, or pauses replay.
 */
export const CONTROL_FILE_MINIMA: readonly {
  readonly name: string
  readonly item: string
}[] = [
  { name: 'max_connections', item: 'max_connections setting' },
  { name: 'max_prepared_transactions', item: 'max_prepared_xacts setting' },
  { name: 'max_locks_per_transaction', item: 'max_locks_per_xact setting' },
  { name: 'max_worker_processes', item: 'max_worker_processes setting' },
  { name: 'max_wal_senders', item: 'max_wal_senders setting' },
]
