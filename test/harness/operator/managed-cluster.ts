import { NAMESPACE } from '../kubernetes.ts'
import type { KubernetesLab } from '../pods/kubernetes-lab.ts'
import type { List, PodObject } from '../pods/objects.ts'
import { sleep, until } from '../wait.ts'

export const CLUSTERS = '/apis/acid.zalan.do/v1/namespaces/default/postgresqls'
export const SETTLE_MS = 300_000

export interface ClusterObject {
  readonly metadata: { readonly name: string; readonly generation: number }
  readonly spec: { readonly numberOfInstances: number }
  readonly status?: {
    readonly PostgresClusterStatus: string
    readonly observedGeneration: number
    readonly reason: string
    readonly currentPrimary?: string
    readonly readyInstances: number
    readonly conditions: readonly { readonly type: string; readonly status: string; readonly message: string }[]
  }
}

/** Whether the operator has observed the last change and reports `Running`. */
export function isSettled({ metadata, status }: ClusterObject): boolean {
  return status?.PostgresClusterStatus === 'Running' && status.observedGeneration === metadata.generation
}

/** A cluster of the operator in the namespace `default`, as its user sees it. */
export class ManagedCluster {
  readonly name: string
  readonly #lab: KubernetesLab

  constructor(lab: KubernetesLab, name: string) {
    this.#lab = lab
    this.name = name
  }

  async read(): Promise<ClusterObject> {
    return (await this.#lab.api.call('GET', `${CLUSTERS}/${this.name}`)) as ClusterObject
  }

  /** @throws when the API server refuses it */
  async change(spec: object): Promise<void> {
    await this.#lab.api.call('PATCH', `${CLUSTERS}/${this.name}`, { spec })
  }

  /** Lists the pods of the members. */
  async pods(): Promise<readonly PodObject[]> {
    const path = `${NAMESPACE}/pods?labelSelector=cluster-name%3D${this.name}`
    return ((await this.#lab.api.call('GET', path)) as List<PodObject>).items
  }

  /** Waits until the cluster is as its manifest says. @returns the leader */
  settled(): Promise<string> {
    return until(`${this.name} is as its manifest says`, SETTLE_MS, async () => {
      await sleep(200)
      const object = await this.read()
      const wanted = object.spec.numberOfInstances
      const isWhole = isSettled(object) && object.status?.readyInstances === wanted
      return isWhole && (await this.pods()).length === wanted && (object.status?.currentPrimary ?? false)
    })
  }

  /** Runs SQL as the superuser in the container of a member. Returns `null` on failure. */
  async ask(member: string, text: string, database = 'postgres'): Promise<string | null> {
    const command = ['psql', '-XAt', '-h', '/run/postgresql', '-U', 'postgres', '-d', database, '-c', text]
    return (await this.#lab.container(member).run(command, 30_000))?.trim() ?? null
  }

  /** Whether PostgreSQL in this member takes the password. */
  async admits(member: string, user: string, password: string): Promise<boolean> {
    const login = `host=127.0.0.1 dbname=postgres user=${user} password=${password}`
    return (await this.#lab.container(member).run(['psql', '-Xw', login, '-c', 'SELECT'], 30_000)) !== null
  }

  /** Changes entries of a Secret and keeps the others. */
  async editSecret(name: string, stringData: object): Promise<void> {
    await this.#lab.api.call('PATCH', `${NAMESPACE}/secrets/${name}`, { stringData })
  }

  secretOf(user: string): string {
    return `${user.replaceAll('_', '-')}.${this.name}.credentials.postgresql.acid.zalan.do`
  }

  async secret(name: string, key: string): Promise<string> {
    const { data } = (await this.#lab.api.call('GET', `${NAMESPACE}/secrets/${name}`)) as {
      data: Record<string, string>
    }
    return Buffer.from(data[key] ?? '', 'base64').toString()
  }

  /** `username` or `password` of a user. */
  credential(user: string, key: string): Promise<string> {
    return this.secret(this.secretOf(user), key)
  }

  /** Returns the addresses of the pods that a Service currently routes to. */
  async addresses(service: string): Promise<readonly string[]> {
    const found = await this.#lab.api.call('GET', `${NAMESPACE}/endpoints/${service}`)
    const { subsets = [] } = found as { subsets?: { addresses?: { ip: string }[] }[] }
    return subsets.flatMap(({ addresses = [] }) => addresses.map(({ ip }) => ip))
  }
}
