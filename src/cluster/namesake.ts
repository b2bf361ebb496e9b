import type { MemberData } from './keys/member.ts'

export type Addresses = Pick<MemberData, 'connUrl' | 'apiUrl'>

/** `host:port` of a URL, without credentials. */
export function hostPortOfUrl(url: string | null): string | null {
  return /^[a-z]+:\/\/(?:[^@/]*@)?([^/?]+)/i.exec(url ?? '')?.[1]?.toLowerCase() ?? null
}

/**
 * Whether two member keys of one name come from different hosts. Both the REST address and PostgreSQL's address must differ. If only one does, a user
 * has changed that address and restarted the same member.
 */
export function isOnAnotherHost(one: Addresses, other: Addresses): boolean {
  const differ = (key: keyof Addresses): boolean => {
    const [a, b] = [hostPortOfUrl(one[key]), hostPortOfUrl(other[key])]
    return a !== null && b !== null && a !== b
  }
  return differ('connUrl') && differ('apiUrl')
}
