import { runTool } from '../pg-tools/tool.ts'
import type { Log } from '../ports/log.ts'

/** Sends one sd_notify(3) message, with a line for each assignment. Throws with the reason if that fails. */
export type SendNotification = (assignments: readonly string[]) => Promise<void>

const AF_UNIX = 1
const SOCK_DGRAM = 2
const SOCK_CLOEXEC = 0o2000000
const MSG_DONTWAIT = 0x40
const TOOL_LIMIT_MS = 10_000

/**
 * Without NotifyAccess=all systemd accepts messages from the main process only. Node has no datagram Unix sockets, so they go
 * through koffi, or where that optional dependency is missing through systemd's own tool.
 * @param address NOTIFY_SOCKET: a path, or `@` and a name in the abstract namespace
 */
export async function openNotifySocket(address: string, log: Log): Promise<SendNotification> {
  return fromThisProcess(address).catch((error: Error) => {
    log.info(`Notifying systemd through systemd-notify, which needs NotifyAccess=all: ${error.message.split('\n')[0]}`)
    return bySystemdNotify(address)
  })
}

async function fromThisProcess(address: string): Promise<SendNotification> {
  const { default: koffi } = await import('koffi')
  const libc = koffi.load(null)
  const socket: (domain: number, type: number, protocol: number) => number = libc.func('int socket(int, int, int)')
  const sendTo: (socket: number, data: Buffer, size: number, flags: number, to: Buffer, toSize: number) => number =
    libc.func('long sendto(int, const void *, size_t, int, const void *, unsigned int)')
  const descriptor = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)
  if (descriptor < 0) throw new Error(`socket: errno ${koffi.errno()}`)
  const family = Buffer.from(Uint16Array.of(AF_UNIX).buffer)
  const to = Buffer.concat([family, Buffer.from(address.replace(/^@/, '\0'))])
  return async (assignments) => {
    const data = Buffer.from(assignments.join('\n'))
    if (sendTo(descriptor, data, data.length, MSG_DONTWAIT, to, to.length) >= 0) return
    const errno = koffi.errno()
    throw new Error(`${address}: ${Object.entries(koffi.os.errno).find(([, one]) => one === errno)?.[0] ?? errno}`)
  }
}

function bySystemdNotify(address: string): SendNotification {
  return async (assignments) => {
    const options = { env: { NOTIFY_SOCKET: address }, limitMs: TOOL_LIMIT_MS, signal: new AbortController().signal }
    const outcome = await runTool(['systemd-notify', ...assignments], options)
    if (outcome.kind === 'failed') throw new Error(outcome.reason)
  }
}
