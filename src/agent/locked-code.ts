import { errorText } from '../cluster/text/error-text.ts'
import { readKernelFile } from '../system/memory.ts'

const MLOCK_ONFAULT = 1
const CAP_IPC_LOCK = 1n << 14n

/**
 * Locks the code of Node.js and its libraries in memory. A bulk load evicts that code like any other cached file, and the agent would then wait for a
 * busy disk when it has to renew its lease. A page is locked only once it is used, so nothing more is read in. The heap and later mappings are left
 * out, so no allocation can fail at the limit for locked memory.
 * @returns why the code is not locked, or `null` if it is
 */
export async function lockCode(): Promise<string | null> {
  const readProcSelf = (file: string): string => readKernelFile(`/proc/self/${file}`) ?? ''
  const ranges = [...readProcSelf('maps').matchAll(/^(\w+)-(\w+) r-.p \S+ \S+ \d+ +\//gm)].map(([, from, to]) => ({
    start: BigInt(`0x${from}`),
    bytes: Number(BigInt(`0x${to}`) - BigInt(`0x${from}`)),
  }))
  // The kernel counts unused pages against the limit too. It is checked here because loading koffi, the library that calls C functions, costs memory.
  const needed = ranges.reduce((sum, { bytes }) => sum + bytes, 0)
  const limit = Number(/^Max locked memory +(\d+)/m.exec(readProcSelf('limits'))?.[1] ?? Number.POSITIVE_INFINITY)
  const capabilities = BigInt(`0x${/^CapEff:\s+(\w+)/m.exec(readProcSelf('status'))?.[1] ?? 0}`)
  if (limit < needed && (capabilities & CAP_IPC_LOCK) === 0n)
    return `the limit for locked memory is ${limit / 1024} kB, and it needs ${Math.ceil(needed / 2 ** 20)} MB`
  try {
    const { default: koffi } = await import('koffi')
    const lock: (start: bigint, bytes: number, flags: number) => number = koffi
      .load(null)
      .func('int mlock2(uintptr_t, size_t, unsigned int)')
    const isLocked = ranges.every(({ start, bytes }) => lock(start, bytes, MLOCK_ONFAULT) === 0)
    return isLocked ? null : `mlock2 failed with errno ${koffi.errno()}`
  } catch (error) {
    return `it needs the optional npm package koffi, and mlock2: ${errorText(error)}`
  }
}
