import type { Json } from '../text/json.ts'
import * as s from '../text/schema.ts'
import { inOneLine } from '../text/values.ts'

const NAME_MAX = 100
const Sender = s.lazy(() => s.object({ patroni: s.object({ name: s.text }) }))

/**
 * Checks that a status document comes from the member that was asked. A wrong `restapi.connect_address`, such as a loopback address, leads
 * to another member. An old Patroni sends no name, and is believed.
 * @returns why the document is no answer of `member`, or `null` if it is one
 */
export function whyFromWrongMember(member: string, document: Json | undefined): string | null {
  const name = s.read(Sender, document)?.patroni.name ?? member
  if (name === member) return null
  return `the REST address of ${member} leads to ${inOneLine(name, NAME_MAX)}`
}

export function addressRemedy(member: string): string {
  return `Set restapi.connect_address on ${member} to an address at which the other hosts reach it, and reload its agent.`
}
