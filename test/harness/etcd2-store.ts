import type { Etcd } from './etcd.ts'
import { EtcdStore } from './etcd-store.ts'
import { ask } from './http.ts'
import type { ConfigDocument } from './member.ts'

/** An etcd cluster that is accessed through version 2 of the API, which has a separate key space. */
export class Etcd2Store extends EtcdStore {
  override readonly kind = 'etcd'

  override async get(key: string): Promise<string | null> {
    const answer = await ask('GET', this.#url(key))
    const { node } = (answer?.json ?? {}) as { readonly node?: { readonly value?: string } }
    return node?.value ?? null
  }

  override async delete(key: string): Promise<void> {
    await ask('DELETE', this.#url(key))
  }

  override async sectionFor(): Promise<ConfigDocument> {
    return { etcd: (await super.sectionFor())['etcd3'] }
  }

  /** Returns `null`, because etcd counts only the requests of version 3 of its API. */
  override async requestsServed(): Promise<null> {
    return null
  }

  #url(key: string): string {
    return `${(this.servers[0] as Etcd).url}/v2/keys${key}`
  }
}
