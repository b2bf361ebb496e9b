import type { Member } from '../test/harness/member.ts'

/** The agent writes a comma before the milliseconds, PostgreSQL a point. */
const STAMP = /^\d{4}-\d\d-\d\d (\d\d:\d\d:\d\d)[,.](\d{3}) /

/** @returns what gives the lines that agents and servers have logged since now, in the order of time */
export function watchLogs(members: readonly Member[]): () => string {
  const sizes = members.map((member) => member.logSize())
  return () =>
    members
      .flatMap((member, i) =>
        member
          .logSince(sizes[i])
          .split('\n')
          .filter((line) => STAMP.test(line))
          .map((line) => `${line.replace(STAMP, `$1.$2 ${member.name} `)}\n`),
      )
      .sort()
      .join('')
}
