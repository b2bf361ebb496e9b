import type { Member } from '../test/harness/member.ts'

/** The agent writes a comma before the milliseconds, PostgreSQL a point. */
const STAMP = /^\d{4}-\d\d-\d\d (\d\d:\d\d:\d\d)[,.](\d{3}) /

/** Returns a function that gives the lines that agents and servers have logged since this call, ordered by time. */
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
