import { isObject, type JsonObject, parseJson } from '../cluster/text/json.ts'
import type { Gateway, Meaning, Request } from '../http/gateway.ts'
import { classifyKubernetesAnswer } from '../kubernetes/gateway.ts'
import type { Budget } from '../ports/clock.ts'
import { listAt, mapAt, textAt } from './core/fields.ts'

/** Identifies one object in the Kubernetes API. */
export interface Reference {
  readonly apiVersion: string
  readonly kind: string
  readonly namespace: string
  readonly name: string
}

export type ApiOutcome =
  | { readonly kind: 'done'; readonly object: JsonObject }
  | { readonly kind: 'absent' }
  /** The API server has rejected the request, and `reason` is its message. */
  | { readonly kind: 'refused'; readonly status: number; readonly reason: string }
  | { readonly kind: 'unknown'; readonly reason: string }

export type ApiFailure = Extract<ApiOutcome, { readonly reason: string }>

export type WatchedKind = Pick<Reference, 'apiVersion' | 'kind'> & { readonly isMetadataOnly?: boolean }

interface Listed {
  readonly items: readonly JsonObject[]
  readonly revision: string
}

/** The resource names of kinds. Any other kind gets an `s`. */
const PLURALS: Readonly<Record<string, string>> = {
  postgresql: 'postgresqls',
  OperatorConfiguration: 'operatorconfigurations',
  CustomResourceDefinition: 'customresourcedefinitions',
  Endpoints: 'endpoints',
  NetworkPolicy: 'networkpolicies',
  PodDisruptionBudget: 'poddisruptionbudgets',
}

/** Lists come in pages of this size, because all pods of a large site would exceed the size limit of one response. */
const PAGE = 250

/** The API server records this field manager as the owner of the fields that the operator applies. */
const MANAGER = 'matriarch-operator'

/** Asks for metadata alone, because a list or watch of all Secrets must not transfer their data. */
const metadataOnly = (as: string): Pick<Request, 'headers'> => ({
  headers: { accept: `application/json;as=${as};g=meta.k8s.io;v=v1,application/json` },
})

/**
 * The API server answers with status 500 for an unknown field and for a failing webhook. An immediate retry would fix neither, so such an answer is
 * `settled`: the gateway passes it on and does not retry.
 */
export function classifyApiAnswer(
  answer: Parameters<typeof classifyKubernetesAnswer>[0] & { readonly body: string },
): Meaning {
  const message = answer.status === 500 ? textAt(parseJson(answer.body), 'message') : ''
  return /typed patch object|webhook/.test(message) ? 'settled' : classifyKubernetesAnswer(answer, [])
}

/** Reads and writes Kubernetes objects of any kind. It uses server-side apply, which keeps the fields of other managers. */
export class KubernetesApi {
  readonly #gateway: Gateway

  constructor(gateway: Gateway) {
    this.#gateway = gateway
  }

  get(reference: Reference, budget: Budget): Promise<ApiOutcome> {
    return this.#call({ method: 'GET', path: pathOf(reference) }, budget)
  }

  /** Lists the resources of an API group with their verbs. Every authenticated account may ask that. */
  discover(apiVersion: string, budget: Budget): Promise<ApiOutcome> {
    return this.#call({ method: 'GET', path: `/apis/${apiVersion}` }, budget)
  }

  /**
   * Applies `wanted`, and creates the object if it is missing.
   * @param manager the API server removes the fields that this manager applied earlier and that `wanted` lacks
   */
  apply(wanted: JsonObject, budget: Budget, manager = MANAGER): Promise<ApiOutcome> {
    const request = patch(pathOf(referenceOf(wanted)), 'apply-patch+yaml', wanted)
    return this.#call({ ...request, query: { fieldManager: manager, force: 'true' } }, budget)
  }

  /** If the object exists already, this returns it unchanged. */
  async create(object: JsonObject, budget: Budget): Promise<ApiOutcome> {
    const reference = referenceOf(object)
    const path = collectionOf(reference)
    const outcome = await this.#call({ method: 'POST', path, ...json(object) }, budget)
    return outcome.kind === 'refused' && outcome.status === 409 ? this.get(reference, budget) : outcome
  }

  /** Asks in a dry run whether the API server would create the object. It uses another name, because the object may exist. */
  dryRunCreate(object: JsonObject, budget: Budget): Promise<ApiOutcome> {
    const trial = { ...object, metadata: { ...mapAt(object, 'metadata'), name: `${MANAGER}-trial` } }
    const path = collectionOf(referenceOf(object))
    return this.#call(
      { method: 'POST', path, query: { dryRun: 'All', fieldValidation: 'Strict' }, ...json(trial) },
      budget,
    )
  }

  /** @param part a subresource, such as `status` */
  merge(reference: Reference, changes: JsonObject, budget: Budget, part = ''): Promise<ApiOutcome> {
    return this.#call(
      patch(`${pathOf(reference)}${part === '' ? '' : `/${part}`}`, 'merge-patch+json', changes),
      budget,
    )
  }

  /** Asks in a dry run whether the API server would accept these changes. */
  dryRunMerge(reference: Reference, changes: JsonObject, budget: Budget): Promise<ApiOutcome> {
    return this.#call({ ...patch(pathOf(reference), 'merge-patch+json', changes), query: { dryRun: 'All' } }, budget)
  }

  /** @param options `uid` makes the deletion fail if another object has taken the name, and `orphan` keeps the objects that this one owns */
  delete(reference: Reference, budget: Budget, options: { uid?: string; orphan?: boolean } = {}): Promise<ApiOutcome> {
    const body = {
      kind: 'DeleteOptions',
      apiVersion: 'v1',
      propagationPolicy: options.orphan ? 'Orphan' : 'Background',
      ...(options.uid === undefined ? {} : { preconditions: { uid: options.uid } }),
    }
    return this.#call({ method: 'DELETE', path: pathOf(reference), ...json(body) }, budget)
  }

  /**
   * @param namespace an empty name means all namespaces
   * @returns the objects, or the reason for a failure
   */
  async list(
    kind: WatchedKind,
    namespace: string,
    selector: Readonly<Record<string, string>>,
    budget: Budget,
  ): Promise<Listed | string> {
    const listed = await this.listOrFailure(kind, namespace, selector, budget)
    return 'items' in listed ? listed : listed.reason
  }

  /** Like `list`, but a failure keeps its kind and HTTP status. `revision` is the resource version from which a watch can go on. */
  async listOrFailure(
    kind: WatchedKind,
    namespace: string,
    selector: Readonly<Record<string, string>>,
    budget: Budget,
  ): Promise<Listed | ApiFailure> {
    const path = collectionOf({ ...kind, namespace })
    const items: JsonObject[] = []
    for (let next = ''; ; ) {
      const query = { ...selectorQuery(selector), limit: String(PAGE), continue: next }
      const form = kind.isMetadataOnly ? metadataOnly('PartialObjectMetadataList') : {}
      const outcome = await this.#call({ method: 'GET', path, query, ...form }, budget)
      if (outcome.kind === 'absent') return { kind: 'refused', status: 404, reason: `there is no kind ${kind.kind}` }
      if (outcome.kind !== 'done') return outcome
      items.push(...listAt(outcome.object, 'items').filter(isObject).map(withoutManagedFields))
      next = textAt(outcome.object, 'metadata', 'continue')
      if (next === '') return { items, revision: textAt(outcome.object, 'metadata', 'resourceVersion') }
    }
  }

  /**
   * Passes each change after `revision` to `onChange`, until the server ends the watch. The caller then has to list again.
   * @returns the reason why the watch has ended
   */
  async watch(
    kind: WatchedKind,
    at: { readonly namespace: string; readonly selector: Readonly<Record<string, string>>; readonly revision: string },
    onChange: (object: JsonObject, isGone: boolean) => void,
    signal: AbortSignal,
  ): Promise<string> {
    const query = { ...selectorQuery(at.selector), watch: 'true', resourceVersion: at.revision, timeoutSeconds: '600' }
    const path = collectionOf({ ...kind, namespace: at.namespace })
    const form = kind.isMetadataOnly ? metadataOnly('PartialObjectMetadata') : {}
    const stream = await this.#gateway.stream({ method: 'GET', path, query, ...form }, signal)
    if (typeof stream === 'string') return stream
    let rest = ''
    for await (const chunk of stream.chunks) {
      const lines = (rest + chunk).split('\n')
      rest = lines.pop() ?? ''
      for (const line of lines) {
        const event = parseJson(line)
        if (!isObject(event) || !isObject(event['object']) || event['type'] === 'ERROR') return 'the watch has expired'
        onChange(event['object'], event['type'] === 'DELETED')
      }
      if (rest.length > EVENT_MAX) return 'the watch was answered with an event that never ends'
    }
    return 'the watch has ended'
  }

  async #call(request: Request, budget: Budget): Promise<ApiOutcome> {
    const answer = await this.#gateway.call(request, budget, 'persist')
    if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
    const object = parseJson(answer.body)
    if (answer.status === 404) return { kind: 'absent' }
    if (answer.status >= 300 || !isObject(object)) {
      const message = textAt(object, 'message')
      return {
        kind: 'refused',
        status: answer.status,
        reason: message.slice(0, REASON_MAX) || `status ${answer.status}`,
      }
    }
    return { kind: 'done', object }
  }
}

const EVENT_MAX = 8 * 1024 * 1024
const REASON_MAX = 500

/** Managed fields are most of an object's size, and a list may have thousands of objects. */
function withoutManagedFields(object: JsonObject): JsonObject {
  const { managedFields: _, ...metadata } = mapAt(object, 'metadata')
  return { ...object, metadata }
}

function patch(path: string, type: string, body: JsonObject): Request {
  return { method: 'PATCH', path, body: JSON.stringify(body), headers: { 'content-type': `application/${type}` } }
}

function json(body: JsonObject): Pick<Request, 'body' | 'headers'> {
  return { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }
}

function selectorQuery(selector: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  const parts = Object.entries(selector).map(([key, value]) => `${key}=${value}`)
  return parts.length === 0 ? {} : { labelSelector: parts.join(',') }
}

export function referenceOf(object: JsonObject): Reference {
  return {
    apiVersion: textAt(object, 'apiVersion'),
    kind: textAt(object, 'kind'),
    namespace: textAt(object, 'metadata', 'namespace'),
    name: textAt(object, 'metadata', 'name'),
  }
}

/** Describes a failed request for the status or the log. */
export function apiFailureText({ kind, name }: Reference, outcome: Exclude<ApiOutcome, { kind: 'done' }>): string {
  return `${kind} ${name}: ${outcome.kind === 'absent' ? 'not found' : outcome.reason}`
}

function collectionOf({ apiVersion, kind, namespace }: Omit<Reference, 'name'>): string {
  const root = apiVersion.includes('/') ? `/apis/${apiVersion}` : `/api/${apiVersion}`
  const plural = PLURALS[kind] ?? `${kind.toLowerCase()}s`
  return `${root}${namespace === '' ? '' : `/namespaces/${encodeURIComponent(namespace)}`}/${plural}`
}

function pathOf(reference: Reference): string {
  return `${collectionOf(reference)}/${encodeURIComponent(reference.name)}`
}
