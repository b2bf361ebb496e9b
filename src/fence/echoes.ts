/**
 * With `fast_failover_agent_grace`, a primary keeps its peer lease (the short lease that its replicas, the voters, grant) while its agent sends no
 * heartbeats. The guard program then renews the lease with echoes: queries to each voter's PostgreSQL. This file starts the guard process that sends
 * them, and shares the deadlines with it through the file of the peer lease.
 */
import { spawn } from 'node:child_process'
import { readSync, writeSync } from 'node:fs'
import type { Readable, Writable } from 'node:stream'
import { type EchoSession, VOTERS_MAX } from '../cluster/keys/peer-lease.ts'
import type { Echo, EchoTerms } from '../ports/peer-lease.ts'
import { raiseAutogroup } from '../system/priority.ts'

/**
 * The lease file consists of 8-byte words, each a 6-byte value and a 2-byte checksum, as in fence/guard.c. This is the offset of the word that says
 * how many voters it takes to renew the lease.
 */
const NEEDED_AT = 120
/** Each voter has three times: when its echoes may begin, and where its lease ends by its last heartbeat and by its last echo. */
const [ECHO_FROM, GRANTED_UNTIL, ECHOED_UNTIL] = [0, 1, 2]
const wordAt = (voter: number, word: number): number => 128 + 24 * voter + 8 * word

/** A client that has logged in to a voter's PostgreSQL, and answers each line with one line. */
export interface EchoClient {
  readonly session: EchoSession
  readonly statements: Writable
  readonly answers: Readable
  kill(): void
}

export interface EchoFile {
  readonly fd: number
  /** The offset from the agent's clock to the guard's. */
  readonly offsetMs: number
  /** How many voters it takes to renew the lease. */
  readonly needed: number
}

/**
 * Starts a guard process that sends the echoes to one voter, through the pipes of `client`. The result's `permit` sets from when the guard may send
 * them, and records the end of the lease that the voter has granted by heartbeat. Close the result before the lease file.
 */
export function startEcho(
  program: string,
  { fd, offsetMs, needed }: EchoFile,
  client: EchoClient,
  terms: EchoTerms,
): Echo {
  const { voter, intervalMs, leaseMs, graceMs } = terms
  const { session, statements, answers } = client
  // The new session must not send echoes on the `permit` of this voter's previous session.
  writeWords(fd, wordAt(voter, ECHO_FROM), [0])
  writeWords(fd, NEEDED_AT, [needed])
  const args = ['--echo', session.pid, voter, intervalMs, leaseMs, graceMs].map(String)
  // The guard's standard input and output are the client's pipes, and its descriptor 3 is the lease file.
  const child = spawn(program, args, { detached: true, stdio: [answers, statements, 'ignore', fd], env: {}, cwd: '/' })
  let isClosed = false
  const close = (): void => {
    isClosed = true
    child.kill('SIGKILL')
    client.kill()
  }
  child.on('error', close).on('exit', close).unref()
  // A detached process has its own scheduling group, whose priority is raised so that a busy host does not delay the echoes.
  raiseAutogroup(child.pid)
  // The guard has its own copies of the pipes, so the agent closes its ends.
  answers.destroy()
  statements.destroy()
  return {
    session,
    close,
    permit(from, leaseEnd) {
      try {
        if (!isClosed) writeWords(fd, wordAt(voter, ECHO_FROM), [from + offsetMs, leaseEnd + offsetMs])
      } catch {
        // The renewal of the lease writes to the same file, and logs the error.
        close()
      }
    },
  }
}

/** The time on the guard's clock until which the needed number of voters have granted the lease, by heartbeat or by echo. It is 0 without echoes. */
export function echoedUntil(fd: number): number {
  const bytes = Buffer.alloc(wordAt(VOTERS_MAX, 0))
  readSync(fd, bytes, 0, bytes.length, 0)
  // A word with a wrong checksum, as in the middle of a write, counts as 0.
  const word = (at: number): number =>
    bytes.readUInt16LE(at + 6) === checksumAt(bytes, at) ? bytes.readUIntLE(at, 6) : 0
  const leases = Array.from({ length: VOTERS_MAX }, (_, i) =>
    Math.max(word(wordAt(i, GRANTED_UNTIL)), word(wordAt(i, ECHOED_UNTIL))),
  )
  // With the latest first, the lease at the position `needed` is the time that enough voters have granted.
  return leases.sort((a, b) => b - a)[word(NEEDED_AT) - 1] ?? 0
}

function writeWords(fd: number, at: number, values: readonly number[]): void {
  const bytes = Buffer.alloc(8 * values.length)
  for (const [i, value] of values.entries()) {
    bytes.writeUIntLE(Math.floor(value), 8 * i, 6)
    bytes.writeUInt16LE(checksumAt(bytes, 8 * i), 8 * i + 6)
  }
  writeSync(fd, bytes, 0, bytes.length, at)
}

function checksumAt(bytes: Buffer, at: number): number {
  return bytes.readUInt16LE(at) ^ bytes.readUInt16LE(at + 2) ^ bytes.readUInt16LE(at + 4)
}
