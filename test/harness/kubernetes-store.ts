import { basename } from 'node:path'
import { type Kubernetes, NAMESPACE } from './kubernetes.ts'
import type { ConfigDocument } from './member.ts'
import type { Store } from './store.ts'

const LABELS = { application: 'patroni' }

/** The API of Kubernetes as a store. The members are ordinary processes; for each there is a pod object. */
export class KubernetesStore implements Store {
  readonly kind = 'kubernetes'
  readonly membersNeeded = 1
  readonly api: Kubernetes
  readonly #scope: string

  constructor(api: Kubernetes, scope: string) {
    this.api = api
    this.#scope = scope
  }

  get isRunning(): boolean {
    return this.api.isRunning
  }

  async start(): Promise<void> {
    await this.api.start()
    // Every program that is started from here finds the API through this variable, as `kubectl` does.
    process.env['KUBECONFIG'] = await this.api.kubeconfig()
  }

  stop(): Promise<void> {
    return this.api.stop()
  }

  freeze(): void {
    this.api.freeze()
  }

  thaw(): void {
    this.api.thaw()
  }

  async get(key: string): Promise<string | null> {
    const name = key.split('/').slice(3).join('/')
    if (name.startsWith('members/')) return (await this.#annotations(`pods/${basename(name)}`))['status'] ?? null
    const part = ['config', 'initialize', 'history'].includes(name) ? 'config' : name
    const isOnLeader = ['status', 'failsafe'].includes(name)
    const annotations = await this.#annotations(`configmaps/${this.#scope}-${isOnLeader ? 'leader' : part}`)
    // A member decides that the lock has expired by how long its record has not changed. On one machine, comparing `renewTime` with the clock gives
    // the same result.
    const lockedUntil = Date.parse(annotations['renewTime'] ?? '') + Number(annotations['ttl']) * 1000
    if (name === 'leader' && !(lockedUntil > Date.now())) return null
    if (part === 'config' || name === 'leader' || name === 'failsafe') return annotations[name] ?? null
    const fields = { status: STATUS, sync: ['leader', 'sync_standby', 'quorum'] }[name] ?? REQUEST
    const found = fields.flatMap((field) => {
      const text = annotations[field]
      return text === undefined ? [] : [[field, NUMBERS_AND_JSON.includes(field) ? JSON.parse(text) : text] as const]
    })
    return found.length === 0 ? null : JSON.stringify(Object.fromEntries(found))
  }

  async delete(key: string): Promise<void> {
    const name = key.split('/').slice(3).join('/')
    const isOnLeader = ['leader', 'status', 'failsafe'].includes(name)
    const part = isOnLeader ? 'leader' : ['config', 'initialize', 'history'].includes(name) ? 'config' : name
    const fields = { status: STATUS, sync: ['leader', 'sync_standby', 'quorum'], failover: REQUEST }[name] ?? [name]
    const annotations = Object.fromEntries(fields.map((field) => [field, null]))
    const path = `${NAMESPACE}/configmaps/${this.#scope}-${part}`
    const answer = await this.api.ask('PATCH', path, { metadata: { annotations } })
    if (answer?.status !== 200 && answer?.status !== 404) throw new Error(`cannot delete ${key}`)
  }

  async sectionFor(folder: string): Promise<ConfigDocument> {
    const name = basename(folder)
    const path = `${NAMESPACE}/pods/${name}`
    if ((await this.api.ask('GET', path))?.status === 404) {
      await this.api.createPod(name, { ...LABELS, 'cluster-name': this.#scope })
    }
    return { kubernetes: { labels: LABELS, context: 'test' } }
  }

  /** Deletes the member's pod, because nothing else removes its key. */
  async forget(config: ConfigDocument): Promise<void> {
    await this.api.deletePod(String(config['name']))
  }

  /** There is nothing to do, because only with the embedded Raft is a member also the leader of the DCS. */
  async leadFrom(): Promise<void> {}

  async requestsServed(): Promise<null> {
    return null
  }

  async close(): Promise<void> {
    delete process.env['KUBECONFIG']
    await this.api.close()
  }

  async #annotations(path: string): Promise<Readonly<Record<string, string>>> {
    const answer = await this.api.ask('GET', `${NAMESPACE}/${path}`)
    if (answer === null) throw new Error('the API server does not answer')
    const document = answer.json as { metadata?: { annotations?: Record<string, string> } } | null
    return document?.metadata?.annotations ?? {}
  }
}

const STATUS = ['optime', 'slots', 'retain_slots', 'timeline', 'crash_failover_at']
const REQUEST = ['leader', 'member', 'scheduled_at']
const NUMBERS_AND_JSON = [...STATUS, 'quorum']
