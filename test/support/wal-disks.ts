import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Member } from '../harness/member.ts'
import { giveTo, serverUser } from '../harness/server-user.ts'

const diskOf = (member: Member): string => `${member.folder}.wal`

/** Writes `postgresql.wal_dir` into the member's file. */
export function addWalDisk(member: Member): void {
  mkdirSync(diskOf(member))
  giveTo(serverUser(), diskOf(member))
  Object.assign(member.config['postgresql'] as object, { wal_dir: diskOf(member) })
  member.writeConfig()
}

export function onWalDisk(member: Member): string[] {
  return readdirSync(diskOf(member))
    .map((name) => join(diskOf(member), name))
    .sort()
}

/** Returns the target of the `pg_wal` symlink, and asserts that it is on the member's WAL disk and has segments. */
export function walOf(member: Member, dataDir = member.dataDir): string {
  const place = readlinkSync(join(dataDir, 'pg_wal'))
  assert.equal(dirname(place), diskOf(member))
  assert.ok(
    readdirSync(place).some((name) => /^[0-9A-F]{24}$/.test(name)),
    `${place} has no WAL`,
  )
  return place
}
