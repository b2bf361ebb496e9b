import type { Json } from '../../../cluster/text/json.ts'
import { namesText, spanText } from '../../../cluster/text/quantities.ts'
import type {
  Activity,
  BackendUse,
  DeviceActivity,
  HostActivity,
  Session,
  SessionList,
} from '../../../ports/activity.ts'
import { Fields } from '../reading/fields.ts'
import { type TreeEntry, treesOf } from './trees.ts'

/*
 * Reads and orders what `GET /activity` reports about a host and its PostgreSQL sessions, so that a DBA sees first which session blocks the
 * others.
 */

/** Reads an agent's answer to `GET /activity`. Returns `null` if the document is something else. */
export function readActivity(document: Json | undefined): Activity | null {
  const all = new Fields(document)
  if (!all.has('host')) return null
  const processes = all.in('processes')
  const count = processes.number('all')
  return {
    host: readHost(all.in('host')),
    sessions: all.has('sessions') ? readSessions(all.in('sessions')) : null,
    processes: count === null ? null : { all: count, inDiskWait: processes.number('inDiskWait') ?? 0 },
    devices: all.list('devices', readDevice),
    unreadable: all.texts('unreadable'),
  }
}

function readDevice(device: Fields): DeviceActivity {
  const rates = device.in('rates')
  const count = (name: string): number => rates.number(name) ?? 0
  return {
    of: device.text('of') === 'wal' ? 'wal' : 'data',
    name: device.text('name'),
    reason: device.text('reason'),
    rates: device.has('rates')
      ? {
          readBytesPerSecond: count('readBytesPerSecond'),
          writtenBytesPerSecond: count('writtenBytesPerSecond'),
          requestsPerSecond: count('requestsPerSecond'),
          waitMs: rates.number('waitMs'),
          utilization: count('utilization'),
          inFlight: count('inFlight'),
        }
      : null,
  }
}

function readUse(one: Fields): BackendUse {
  return {
    cpu: one.number('cpu'),
    memoryBytes: one.number('memoryBytes'),
    readBytesPerSecond: one.number('readBytesPerSecond'),
    writtenBytesPerSecond: one.number('writtenBytesPerSecond'),
  }
}

function readHost(host: Fields): HostActivity {
  const [busy, stalled, memory] = [host.in('busy'), host.in('stalled'), host.in('memory')]
  const [work, cpu, totalBytes] = [busy.number('work'), stalled.number('cpu'), memory.number('totalBytes')]
  return {
    processors: host.number('processors') ?? 1,
    busy: work === null ? null : { work, disk: busy.number('disk') ?? 0, stolen: busy.number('stolen') ?? 0 },
    load: host.numbers('load'),
    memory: totalBytes === null ? null : { totalBytes, freeBytes: memory.number('freeBytes') ?? 0 },
    stalled: cpu === null ? null : { cpu, disk: stalled.number('disk') ?? 0, memory: stalled.number('memory') ?? 0 },
  }
}

function readSessions(list: Fields): SessionList {
  return {
    connections: list.number('connections') ?? 0,
    connectionsMax: list.number('connectionsMax') ?? 0,
    active: list.number('active') ?? 0,
    sessions: list.list('sessions', (one): Session | null => {
      const pid = one.number('pid')
      if (pid === null) return null
      return {
        pid,
        database: one.text('database') ?? '',
        user: one.text('user') ?? '',
        application: one.text('application') ?? '',
        client: one.text('client') ?? '',
        state: one.text('state') ?? '',
        forMs: one.number('forMs') ?? 0,
        transactionMs: one.number('transactionMs'),
        waitsFor: one.text('waitsFor'),
        blockedBy: one.numbers('blockedBy'),
        query: one.text('query'),
        isQueryCut: one.flag('isQueryCut'),
        ...readUse(one),
      }
    }),
    background: list.list('background', (one) => {
      const pid = one.number('pid')
      return pid === null ? null : { pid, type: one.text('type') ?? '', ...readUse(one) }
    }),
  }
}

/**
 * A session counts as busy from this share of a CPU on. Smaller shares do not reorder the rows, or the rows would jump with every sample. The limit
 * is low, because on an overloaded host no backend gets much more.
 */
const BUSY_CPU = 0.02

export function isBusy({ cpu }: BackendUse): boolean {
  return (cpu ?? 0) >= BUSY_CPU
}

export function busiestFirst<T extends BackendUse>(all: readonly T[]): readonly T[] {
  const weight = (one: T): number => (isBusy(one) ? (one.cpu ?? 0) : 0)
  return all.toSorted((a, b) => weight(b) - weight(a))
}

/** The sessions that block the most others come first, each followed by the sessions that wait for it. The busy sessions come next. */
export function waitingOrder(sessions: readonly Session[]): readonly TreeEntry<Session>[] {
  const pids = new Set(sessions.map(({ pid }) => pid))
  // A session with several blockers is listed under the first, and its text names the others.
  const firstBlocker = ({ blockedBy }: Session): number | null => blockedBy.find((pid) => pids.has(pid)) ?? null
  const trees = treesOf(busiestFirst(sessions), ({ pid }) => pid, firstBlocker)
  return trees.toSorted((a, b) => b.length - a.length).flat()
}

/** `waits for 4711 and 4802 (Lock: transactionid), for 13 min` */
export function sessionStateText({ state, forMs, waitsFor, blockedBy, transactionMs }: Session): string {
  const since = `for ${spanText(forMs)}`
  if (blockedBy.length > 0) return `waits for ${namesText(blockedBy.map(String))} (${waitsFor}), ${since}`
  if (waitsFor !== null && state === 'active') return `active ${since}, now waits (${waitsFor})`
  // The age of the transaction is added only if it differs from the time in the present state.
  const whole = transactionMs === null ? '' : spanText(transactionMs)
  const open = whole === '' || whole === spanText(forMs) ? '' : `, transaction ${whole}`
  return `${state} ${since}${open}`
}

/** Returns the command that terminates a session, but only if it is idle in a transaction and blocks others (`below` counts them). */
export function terminateCommand({ item: { pid, state }, below }: TreeEntry<Session>): string | null {
  const isIdle = state.startsWith('idle in transaction')
  return below > 0 && isIdle ? `SELECT pg_terminate_backend(${pid})` : null
}
