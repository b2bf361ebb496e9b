import type { MemberData } from './keys/member.ts'

/** Who runs a member. `unknown`: its key does not say, or says it in no way that we understand. */
export type AgentKind = 'matriarch' | 'patroni' | 'unknown'

/** The numbers go on where those of Patroni end. */
const FIRST_OF_OURS = 5

export function agentKind({ agentVersion }: Pick<MemberData, 'agentVersion'>): AgentKind {
  const major = /^(\d{1,3})(\.\d+)*$/.exec(agentVersion ?? '')?.[1]
  if (major === undefined) return 'unknown'
  return Number(major) < FIRST_OF_OURS ? 'patroni' : 'matriarch'
}
