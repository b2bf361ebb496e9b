import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { flagAt } from '../document-path.ts'
import type { StoreConfig } from '../types.ts'

/** The first of these that has a section is used. */
export const STORE_KINDS = ['consul', 'etcd', 'etcd3', 'exhibitor', 'kubernetes', 'raft', 'zookeeper'] as const

const COPIED = ['namespace', 'name', 'scope', 'loop_wait', 'ttl', 'retry_timeout']

/**
 * Returns the section of the first configured DCS, with the cluster's settings copied into it (spec dcs.md 1.1). The top-level `namespace`
 * does not replace that of Kubernetes.
 */
export function storeConfig(document: JsonObject): StoreConfig {
  const kind = STORE_KINDS.find((name) => name in document) ?? null
  if (kind === null) return { kind, section: {} }
  const own = document[kind]
  const copied = COPIED.filter((key) => key in document && !(kind === 'kubernetes' && key === 'namespace'))
  return {
    kind,
    section: {
      ...(isObject(own) ? own : {}),
      ...Object.fromEntries(copied.map((key) => [key, document[key] ?? null])),
    },
  }
}

/** Returns `/<namespace>/<scope>/`, followed by the group of a Citus cluster. Repeated slashes are collapsed. */
export function storePrefix(namespace: string, scope: string, group: number | null): string {
  return `/${namespace}/${scope}/${group === null ? '' : `${group}/`}`.replace(/\/{2,}/g, '/')
}

export function noStoreMessage(): string {
  return (
    'Can not find suitable configuration of distributed configuration store\n' +
    `Available implementations: ${STORE_KINDS.join(', ')}`
  )
}

/** Whether the file is that of a Raft voter without PostgreSQL. */
export function isWitness(document: JsonObject): boolean {
  return flagAt(document, ['raft', 'witness'])
}
