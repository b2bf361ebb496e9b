import { isRefusal } from '../../test/chaos/follower.ts'
import type { Acknowledged } from '../../test/chaos/history.ts'
import { PLACE, placeOf } from '../../test/chaos/tables.ts'
import type { Member } from '../../test/harness/member.ts'
import { type ServerAddress, Session } from '../../test/harness/sql.ts'
import { sleep } from '../../test/harness/wait.ts'

export type ClientKind = 'open session' | 'new connection'

const PAUSE_MS = { 'open session': 100, 'new connection': 250 } as const
const CONNECT_LIMIT_MS = 3000
/** The open session outwaits every fault: it is the one to which a thawed old primary would acknowledge a commit. */
const STATEMENT_LIMIT_MS = { 'open session': 600_000, 'new connection': 3000 } as const

/** Not a superuser: the reserved connection slots are closed to it. */
export function applicationAt(member: Member): ServerAddress {
  return { ...member.server, user: 'app' }
}

/** Two clients at each member, whatever its role: one keeps its session, the other connects for each row. */
export class Writers {
  /** In the order of acknowledgement; times are those of `performance.now()`. */
  readonly writes: Acknowledged[] = []
  isIdle = false
  readonly #sessions = new Set<Session>()
  /** Members whose open session has just been refused: a new connection there would only cost CPU. */
  readonly #standbys = new Set<Member>()
  readonly #running: Promise<void>[] = []
  #isStopped = false
  #lastId = 0

  async start(primary: Member, members: readonly Member[]): Promise<void> {
    // md5, because SCRAM would cost more CPU than the rest of the benchmark. A standby's refusals would fill its log.
    await primary.sql(`SET password_encryption = md5; CREATE ROLE app LOGIN PASSWORD '${primary.server.password}';
      ALTER ROLE app SET log_min_messages = fatal;
      CREATE TABLE written (id bigint PRIMARY KEY); GRANT ALL ON written TO app`)
    for (const member of members)
      this.#running.push(this.#run(member, 'open session'), this.#run(member, 'new connection'))
  }

  /** When writes of that kind were acknowledged. */
  times(kind: ClientKind): readonly number[] {
    return this.writes.filter(({ client }) => client === kind).map(({ at }) => at)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    for (const session of this.#sessions) session.destroy()
    await Promise.all(this.#running)
  }

  /** How many acknowledged rows this member lacks. */
  async missingOn(primary: Member): Promise<number> {
    const present = new Set((await primary.sql('SELECT id FROM written')).map((row) => Number(row['id'])))
    return this.writes.filter(({ id }) => !present.has(id)).length
  }

  async #run(member: Member, kind: ClientKind): Promise<void> {
    while (!this.#isStopped) {
      // A failed attempt is what is measured: it shows as a gap between acknowledged writes.
      if (!this.isIdle && !this.#standbys.has(member)) await this.#connect(member, kind).catch(() => {})
      await sleep(PAUSE_MS['new connection'])
    }
  }

  async #connect(member: Member, kind: ClientKind): Promise<void> {
    const session = await Session.open(applicationAt(member), CONNECT_LIMIT_MS)
    this.#sessions.add(session)
    try {
      while (!this.#isStopped && !this.isIdle) {
        const isAccepted = await this.#insert(session, member, kind)
        if (kind === 'new connection') return
        if (!isAccepted) this.#standbys.add(member)
        await sleep(PAUSE_MS[kind])
        this.#standbys.delete(member)
      }
    } finally {
      this.#sessions.delete(session)
      session.destroy()
    }
  }

  /** @returns `false`: the member is a standby */
  async #insert(session: Session, { name }: Member, client: ClientKind): Promise<boolean> {
    this.#lastId += 1
    const sent = { client, node: name, id: this.#lastId, sentAt: performance.now() }
    try {
      const insert = `INSERT INTO written VALUES (${sent.id}) RETURNING ${PLACE}`
      const [row] = await session.query(insert, [], STATEMENT_LIMIT_MS[client])
      this.writes.push({ ...sent, ...placeOf(row), at: performance.now() })
      return true
    } catch (error) {
      if (isRefusal(error)) return false
      throw error
    }
  }
}
