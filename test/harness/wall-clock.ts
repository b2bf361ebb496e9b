import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { asUser, serverUser } from './server-user.ts'

/** Looks for libfaketime where Debian and Fedora install it. */
export function libraryOfFaketime(): string | null {
  const places = [`/usr/lib/${process.arch === 'arm64' ? 'aarch64' : 'x86_64'}-linux-gnu`, '/usr/lib64', '/usr/lib']
  return places.map((folder) => `${folder}/faketime/libfaketime.so.1`).find(existsSync) ?? null
}

/** The environment of a member whose time of day `setWallClock` can step. */
export function fakeTime(library: string, memberFolder: string): Readonly<Record<string, string>> {
  return {
    LD_PRELOAD: library,
    FAKETIME_TIMESTAMP_FILE: join(memberFolder, 'clock'),
    FAKETIME_CACHE_DURATION: '1',
    DONT_FAKE_MONOTONIC: '1',
  }
}

/** Steps a member's wall clock. Its monotonic clock is not affected. */
export function setWallClock(memberFolder: string, offsetSeconds: number): void {
  const sign = offsetSeconds < 0 ? '-' : '+'
  asUser(serverUser(), () => writeFileSync(join(memberFolder, 'clock'), `${sign}${Math.abs(offsetSeconds)}\n`))
}
