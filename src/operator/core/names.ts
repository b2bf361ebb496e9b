import type { Manifest } from './manifest/manifest.ts'
import type { Settings } from './settings.ts'

type Labels = Readonly<Record<string, string>>

/** By these the pods and all other objects of a cluster are found. */
export function labelsOf({ name }: Pick<Manifest, 'name'>, settings: Settings): Labels {
  return { ...settings.cluster_labels, [settings.cluster_name_label]: name }
}

/** The label with which an agent marks its pod; Services and budgets look for it. */
export const ROLE = { primary: 'master', replica: 'replica' } as const

export function roleLabels(manifest: Pick<Manifest, 'name'>, settings: Settings, role: keyof typeof ROLE): Labels {
  return { ...labelsOf(manifest, settings), [settings.pod_role_label]: ROLE[role] }
}

/** The Secret with the password of a user. Names of users may have `_`, those of Secrets may not. */
export function secretOf({ name }: Pick<Manifest, 'name'>, user: string, settings: Settings): string {
  const values: Readonly<Record<string, string>> = {
    username: user.replaceAll('_', '-'),
    cluster: name,
    tprkind: 'postgresql',
    tprgroup: 'acid.zalan.do',
  }
  return settings.secret_name_template.replace(/\{(\w+)\}/g, (whole, key: string) => values[key] ?? whole)
}

export const replicaService = (name: string): string => `${name}-repl`
export const claimOf = (name: string, ordinal: number): string => `pgdata-${name}-${ordinal}`

/** The number at the end of a pod's name; -1 where it is none of the cluster's. */
export function ordinalOf(pod: string, cluster: string): number {
  const rest = pod.startsWith(`${cluster}-`) ? pod.slice(cluster.length + 1) : ''
  return /^\d{1,6}$/.test(rest) ? Number(rest) : -1
}
