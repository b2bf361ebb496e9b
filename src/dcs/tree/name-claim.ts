/**
 * Detects a second running agent with this member's name, called the rival. The leader key holds only a name, so the two agents would share the
 * lock. The member key decides which of them keeps the name. An agent is displaced when its rival overwrites that key, and stays displaced until the
 * rival's keys have expired.
 *
 * Invariant: of two running agents of one name at most one keeps writing, since a displaced agent writes nothing.
 *
 * A rival with other addresses displaces this agent at once. Such a rival has a right to the name, because at its start it waited until this agent's
 * key was gone (src/agent/name-check.ts).
 *
 * A rival with the same addresses differs only by its DCS session, so its key looks like a leftover from before a restart. Therefore an agent
 * overwrites the key of each unknown session once, and yields if that session writes the key again. The newer agent overwrites the key at its start,
 * and the older agent then writes it back. So the newer agent yields, and the older one, which has the current data, stays.
 *
 * A member key that is older than this agent's last write does not come from a rival, but from a DCS that was restored from a backup.
 */
import type { Member } from '../../cluster/keys/member.ts'
import type { Version } from '../../cluster/keys/stored.ts'
import { type ClusterView, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { type Addresses, hostPortOfUrl, isOnAnotherHost } from '../../cluster/namesake.ts'
import { isNewer } from './revision.ts'

export class NameClaim {
  readonly #name: string
  readonly #session: () => string | null
  readonly #ownSessions = new Set<string | null>()
  /** The addresses that this agent has published, by their text. A reload may change them. */
  readonly #ownAddresses = new Map<string, Addresses>()
  /** The sessions whose member key this agent has overwritten. */
  readonly #overwrittenSessions = new Set<string | null>()
  /** The version of this agent's last write of the member key. */
  #lastWrittenVersion: Version | null = null
  /** The DCS has been out of reach since this agent's last write, so its key may have expired and another agent may have taken the name rightly. */
  #wasDcsUnreachable = false
  #objection: string | null = null

  /** @param session returns this agent's current session */
  constructor(name: string, session: () => string | null) {
    this.#name = name
    this.#session = session
  }

  /** Why this agent must not act under its name; `null`: it may. */
  get objection(): string | null {
    return this.#objection
  }

  /** For a displaced agent the view names a leader that is no member, so that the agent neither leads nor replicates. */
  viewToDecideOn(view: ClusterView): ClusterView {
    const key = memberNamed(view, this.#name)
    if (key) this.checkMemberKey(key)
    // The rival's member key is gone. This agent stays displaced while the leader key has this member's name, because the rival's lease may still
    // run.
    else if (lockOwner(view) !== this.#name) this.#objection = null
    if (this.#objection === null) return view
    const name = `${this.#name} (another agent of this name)`
    return { ...view, leader: { version: null, session: null, ...view.leader, name } }
  }

  /** Checks whether another agent of the same name has written this member's key. */
  checkMemberKey(key: Member): void {
    this.#ownSessions.add(this.#session())
    if (this.#objection !== null || !this.#isRival(key)) return
    const at = hostPortOfUrl(key.data.apiUrl) ?? 'an unknown address'
    this.#objection = `another agent named '${this.#name}' runs at ${at}: stop one of the two, or give it another name`
  }

  /**
   * Call this after each attempt to write or prolong this member's key.
   * @param before the key that it replaces
   * @param written `null`: the attempt has failed
   */
  recordMemberWrite(
    { connUrl, apiUrl }: Addresses,
    before: Member | null,
    written: Pick<Member, 'version' | 'session'> | null,
  ): void {
    this.#ownSessions.add(this.#session())
    this.#ownAddresses.set(`${connUrl} ${apiUrl}`, { connUrl, apiUrl })
    if (written === null) return
    if (before) this.#overwrittenSessions.add(before.session)
    this.#lastWrittenVersion = written.version
    this.#ownSessions.add(written.session)
    this.#wasDcsUnreachable = false
  }

  recordFailedRead(): void {
    this.#wasDcsUnreachable = true
  }

  /**
   * Whether another running agent has written this member key. It has not if the key is older than this agent's last write, or has one of its
   * sessions. It has if the key comes from another host. With the same addresses, an unknown session is a rival only if this agent has overwritten
   * its key before, or has been without the DCS.
   */
  #isRival({ data, version: found, session }: Member): boolean {
    if (this.#lastWrittenVersion === null || isNewer(this.#lastWrittenVersion, found)) return false
    if (session !== null && this.#ownSessions.has(session)) return false
    if ([...this.#ownAddresses.values()].every((own) => isOnAnotherHost(data, own))) return true
    return session !== null && (this.#wasDcsUnreachable || this.#overwrittenSessions.has(session))
  }
}
