/*
 * Keeps the end of PostgreSQL's stderr where the agent can read it. The server inherits the agent's stderr, and neither journald nor a container
 * runtime lets the agent read that back. So the server writes to a "relay", a small shell script that passes the log on and keeps a copy.
 *
 * Invariant: the server's log never depends on the agent, or on the copy. The relay outlives the agent, and goes on passing the log along if the copy
 * cannot be written.
 */
import { execFile, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { closeSync, constants, openSync, readlinkSync, rmSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { promisify } from 'node:util'
import { childEnvironment } from '../../cluster/connections/child-environment.ts'
import { privateFilePath } from '../../files/private-path.ts'
import { lowerChild } from '../../system/priority.ts'

/**
 * In the script, `$1` and `$2` are the newer and the older file of the copy. `tee` passes the log on to descriptor 4, and also feeds `dd`. `dd` fills
 * the newer file with 1024 reads of at most 1 kB, and that file then replaces the older one. So the copy takes at most 2 MB, whatever the server logs.
 * `grep` gives the agent's stderr one line for each write, so that no line of the agent lands inside one of the server. A `tee` or `grep` that fails,
 * as on a full non-blocking pipe, is started again, and `cat` takes over from one that keeps failing. No step pauses, because the server would wait
 * meanwhile: what cannot be written is dropped. The status 127 means that there is no `cat`.
 */
export const RELAY = `trap '' PIPE TERM INT HUP
umask 077
exec 5>&2 2>/dev/null
{
  until tee --output-error=exit-nopipe /dev/fd/3 3>&1 >&4 || [ $((tries += 1)) = 100 ]; do :; done | {
    while reads=$(dd bs=1024 count=1024 of="$1" 2>&1) || ! rm -f "$1" "$2"; do
      reads=\${reads%% records in*}
      [ -e "$1" ] && [ $((\${reads##*[!0-9+]})) = 1024 ] && mv -f "$1" "$2" || break
    done
  }
  until cat || [ $? = 127 ]; do :; done
} 4>&1 | {
  until grep -a --line-buffered '' || [ $? = 1 ] || [ $((tries += 1)) = 100 ]; do :; done
  until cat || [ $? = 127 ]; do :; done
} >&5`

const MKFIFO_MS = 2000

/** The two files of the copy. */
export type CopyFiles = readonly [newer: string, older: string]

/** The copy is in memory, so that a disk that hangs cannot hold up the server's log. @returns `null`: there is no place for it */
export async function copyFiles(dataDir: string): Promise<CopyFiles | null> {
  const name = `stderr-${createHash('sha256').update(dataDir).digest('hex').slice(0, 16)}`
  const place = await privateFilePath('/dev/shm', name).catch(() => null)
  return place && [place.path, `${place.path}.old`]
}

export async function removeCopy(files: CopyFiles): Promise<void> {
  await Promise.allSettled([...files, pipeOf(files)].map((path) => rm(path, { force: true })))
}

function pipeOf([newer]: CopyFiles): string {
  return `${newer}.pipe`
}

/**
 * Removes an earlier copy, and makes the pipe for the next relay. What `spawn` calls a pipe is a socket, which an `archive_command` or the logging
 * collector could not open as `/dev/stderr`.
 */
export async function prepareRelay(files: CopyFiles): Promise<void> {
  await removeCopy(files)
  const options = { env: childEnvironment(process.env), cwd: '/', timeout: MKFIFO_MS }
  await promisify(execFile)('mkfifo', ['-m', '600', pipeOf(files)], options).catch(() => null)
}

/**
 * Starts the relay, and calls `launch` with the pipe to it. If the relay cannot start, the server gets the agent's own stderr (`inherit`).
 * @param launch has to spawn the server before it returns, because the descriptor is closed then
 */
export function withRelay<T>(files: CopyFiles, launch: (stderr: number | 'inherit') => T): T {
  const opened: number[] = []
  const open = (flags: number): number => {
    const descriptor = openSync(pipeOf(files), flags)
    opened.push(descriptor)
    return descriptor
  }
  try {
    return launch(startRelay(files, open))
  } finally {
    for (const descriptor of opened) closeSync(descriptor)
  }
}

/** @returns the end of the pipe that the server writes to */
function startRelay(files: CopyFiles, open: (flags: number) => number): number | 'inherit' {
  try {
    // Opening one end of a named pipe blocks until the other end is open. So the pipe is first opened for both reading and writing.
    open(constants.O_RDWR)
    const [input, output] = [open(constants.O_RDONLY), open(constants.O_WRONLY)]
    rmSync(pipeOf(files))
    return spawnRelay(files, input) ? output : 'inherit'
  } catch {
    return 'inherit'
  }
}

function spawnRelay(files: CopyFiles, input: number): boolean {
  const relay = spawn('/bin/sh', ['-c', RELAY, 'matriarch-log-relay', ...files], {
    env: childEnvironment(process.env, { LC_ALL: 'C' }),
    cwd: '/',
    detached: true,
    stdio: [input, 'ignore', 'inherit'],
  })
  relay.on('error', () => {})
  if (relay.pid === undefined) return false
  relay.unref()
  // The relay must not keep the agent's raised CPU priority.
  lowerChild(relay.pid)
  return true
}

/**
 * Starts a new relay if the running server writes to a relay's pipe that has no reader. Its log is lost otherwise, and each `archive_command` that
 * prints a line fails.
 * @returns whether it has started one
 */
export function replaceDeadRelay(postmaster: number): boolean {
  const stderr = `/proc/${postmaster}/fd/2`
  const newer = /^(.*\/stderr-[0-9a-f]+)\.pipe \(deleted\)$/.exec(readlinkSync(stderr))?.[1]
  if (newer === undefined) return false
  try {
    closeSync(openSync(stderr, constants.O_WRONLY | constants.O_NONBLOCK))
    return false
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENXIO') throw error
  }
  // Without a writer of our own, the open for reading would block if the server ended just now.
  const writer = openSync(stderr, constants.O_RDWR)
  try {
    const input = openSync(`/proc/self/fd/${writer}`, constants.O_RDONLY)
    try {
      return spawnRelay([newer, `${newer}.old`], input)
    } finally {
      closeSync(input)
    }
  } finally {
    closeSync(writer)
  }
}
