import { version } from '../../cluster/keys/stored.ts'
import { type ClusterView, viewFromKeys } from '../../cluster/keys/view.ts'
import { printJson } from '../../cluster/text/json.ts'

/** Builds a group's view. Each member's host is its name unless its fields say otherwise. */
export function groupOf(leader: string | null, members: Readonly<Record<string, object>>): ClusterView {
  const keys = Object.entries(members).map(([name, more]): readonly [string, string] => {
    const urls = { conn_url: `postgres://${name}:5432/postgres`, api_url: `http://${name}:8008/patroni` }
    const role = name === leader ? 'primary' : 'replica'
    return [`members/${name}`, printJson({ ...urls, state: 'running', role, ...more })]
  })
  const texts = leader === null ? keys : [['leader', leader] as const, ...keys]
  return viewFromKeys(new Map(texts.map(([key, text]) => [key, { text, version: version('1'), session: null }])))
}
