import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { promisify } from 'node:util'
import { putFile } from '../../files/put-file.ts'

/* The systemd side of `matriarch adopt`: the server has to pass from the distribution's unit to the agent without being stopped. */

export const AGENT_UNIT = 'matriarch.service'
const COMMAND_MS = 120_000

/** Whether systemd runs this host. */
export function hasSystemd(): boolean {
  return existsSync('/run/systemd/system')
}

/** Returns the systemd service of a process, or `null` if it has none, as in a login session. */
export function unitOf(pid: number): string | null {
  try {
    const groups = readFileSync(`/proc/${pid}/cgroup`, 'utf8').split('\n')
    const own = groups.find((line) => /^0::|:name=systemd:/.test(line) && line.endsWith('.service'))
    const name = own === undefined ? '' : basename(own)
    return name === '' || name === AGENT_UNIT ? null : name
  } catch {
    return null
  }
}

/** Throws with the error output of systemctl. */
export async function systemctl(...args: readonly string[]): Promise<string> {
  try {
    return (await promisify(execFile)('systemctl', args, { timeout: COMMAND_MS })).stdout.trim()
  } catch (error) {
    const { stderr = '' } = error as { stderr?: string }
    throw new Error(`systemctl ${args.join(' ')}: ${stderr.trim() || String(error)}`, { cause: error })
  }
}

/** Whether the agent's systemd unit exists, and starts the agent with the configuration file `path`. */
export async function startsAgentWith(path: string): Promise<boolean> {
  if (!hasSystemd()) return false
  const command = await systemctl('show', '--property=ExecStart', AGENT_UNIT).catch(() => '')
  return command.split(/[\s;]/).includes(path)
}

/** This drop-in lets a unit stop without a stop command, without signals to its processes, and without deleting the PID file. */
const DROP_IN_WITHOUT_KILL = '[Service]\nExecStop=\nPIDFile=\nKillMode=none\nSendSIGKILL=no\nRestart=no\n'

/** Stops a unit while its server keeps running, so that systemd no longer manages the server. This needs root. */
export async function detachFromUnit(unit: string): Promise<void> {
  const folder = `/run/systemd/system/${unit}.d`
  const dropIn = join(folder, 'matriarch.conf')
  await mkdir(folder, { recursive: true })
  await putFile(dropIn, DROP_IN_WITHOUT_KILL, 0o644)
  try {
    await systemctl('daemon-reload')
    await systemctl('stop', unit)
  } finally {
    await rm(dropIn, { force: true })
    await systemctl('daemon-reload')
  }
}

/** Returns the start.conf by which Debian decides whether a cluster starts at boot, or `null` on another system. */
export function startFileOf(unit: string): string | null {
  const [, version, name] = /^postgresql@(\d+)-(.+)\.service$/.exec(unit) ?? []
  const path = `/etc/postgresql/${version}/${name}/start.conf`
  return version !== undefined && existsSync(path) ? path : null
}
