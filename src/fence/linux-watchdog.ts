import { readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type OpenWatchdog, WatchdogFile } from './watchdog-device.ts'

/** These ioctl numbers come from linux/watchdog.h, and are the same on every supported architecture. */
const GET_SUPPORT = 0x80285700
const SET_TIMEOUT = 0xc0045706
const GET_TIMEOUT = 0x80045707
const KEEP_ALIVE = 0x80045705
/** `struct watchdog_info`: options and firmware version, 4 bytes each, then the name of the device. */
const INFO_BYTES = 40
/** These bits of the options are WDIOF_SETTIMEOUT and WDIOF_MAGICCLOSE. With the second, the agent can disarm the device as it closes it. */
const CAN_SET_TIMEOUT = 0x80
const CAN_BE_CLOSED = 0x100

/** `/dev/watchdog` is an old name of `/dev/watchdog0`, with device numbers of its own. */
const OLD_NAME = { major: 10, minor: 130 }

/** A watchdog of the Linux kernel (Documentation/watchdog/watchdog-api.rst). `ioctl` is `null` if the native library koffi is not available. */
export function linuxWatchdog(ioctl: Ioctl | null): OpenWatchdog {
  return ioctl ? (path) => openWithIoctl(path, ioctl) : openWithWrites
}

async function openWithIoctl(path: string, ioctl: Ioctl): ReturnType<OpenWatchdog> {
  const file = await WatchdogFile.open(path)
  try {
    const info = Buffer.alloc(INFO_BYTES)
    ioctl(file.descriptor, GET_SUPPORT, info)
    const options = info.readUInt32LE(0)
    const name = info.subarray(8).toString('latin1').split('\0')[0] ?? ''
    return {
      description: `Linux watchdog ${path} (${name})`,
      canBeDisabled: (options & CAN_BE_CLOSED) !== 0,
      setTimeout: async (seconds) => {
        const timeout = Buffer.alloc(4)
        if ((options & CAN_SET_TIMEOUT) !== 0) {
          timeout.writeInt32LE(seconds)
          ioctl(file.descriptor, SET_TIMEOUT, timeout)
        }
        ioctl(file.descriptor, GET_TIMEOUT, timeout)
        return timeout.readInt32LE(0)
      },
      keepAlive: async () => ioctl(file.descriptor, KEEP_ALIVE, Buffer.alloc(4)),
      close: () => file.close(),
    }
  } catch (error) {
    // An open device counts down, so if it stayed open it would reset the host although the agent does not use it.
    await file.close()
    throw error
  }
}

/**
 * Without `ioctl` the device can still be fed and closed, and sysfs shows its timeout. The agent cannot change that timeout, so it has to
 * be set with the parameter `timeout` of the kernel module or in the boot loader.
 */
async function openWithWrites(path: string): ReturnType<OpenWatchdog> {
  const folder = await sysfsFolder(path)
  const file = await WatchdogFile.open(path)
  const readSysfs = (name: string): Promise<string | null> =>
    readFile(join(folder, name), 'latin1').then(
      (text) => text.trim(),
      () => null,
    )
  return {
    description: `Linux watchdog ${path} (${(await readSysfs('identity')) ?? 'by writes only'})`,
    canBeDisabled: (await readSysfs('nowayout')) !== '1',
    setTimeout: async () => {
      const seconds = Number.parseInt((await readSysfs('timeout')) ?? '', 10)
      if (!(seconds > 0)) throw new Error(`without koffi the timeout is neither settable nor shown in ${folder}`)
      return seconds
    },
    keepAlive: () => file.keepAlive(),
    close: () => file.close(),
  }
}

/** Whether the device is armed. This asks sysfs, because opening the device would arm it. False where the kernel does not show the state. */
export async function isCountingDown(path: string): Promise<boolean> {
  try {
    return (await readFile(join(await sysfsFolder(path), 'state'), 'latin1')).trim() === 'active'
  } catch {
    return false
  }
}

async function sysfsFolder(path: string): Promise<string> {
  const { rdev } = await stat(path)
  // The device number is split in the same way as glibc does it.
  const major = (rdev >> 8) & 0xfff
  const minor = (rdev & 0xff) | ((rdev >> 12) & 0xfff00)
  if (major === OLD_NAME.major && minor === OLD_NAME.minor) return '/sys/class/watchdog/watchdog0'
  return `/sys/dev/char/${major}:${minor}`
}

/** One `ioctl` with a pointer to `argument`, which the kernel may read and fill. @throws with the name of the error */
export type Ioctl = (descriptor: number, request: number, argument: Buffer) => void

/**
 * Loads the `ioctl` system call. Node.js has no binding for it, so it comes from koffi, an optional dependency.
 * @returns `null` if koffi is not installed or does not support this machine
 */
export async function systemIoctl(): Promise<Ioctl | null> {
  try {
    const { default: koffi } = await import('koffi')
    const call: (descriptor: number, request: number, argument: Buffer) => number = koffi
      .load(null)
      .func('int ioctl(int, unsigned long, _Inout_ uint8_t *)')
    const names = new Map(Object.entries(koffi.os.errno).map(([name, number]) => [number, name]))
    return (descriptor, request, argument) => {
      if (call(descriptor, request, argument) < 0) {
        const error = koffi.errno()
        throw new Error(`ioctl 0x${request.toString(16)}: ${names.get(error) ?? `error ${error}`}`)
      }
    }
  } catch {
    return null
  }
}
