import * as v from 'valibot'
import { isObject, type Json, type JsonObject, parseJson } from '../cluster/text/json.ts'
import { read } from '../cluster/text/schema.ts'
import type { Gateway, Meaning, Request } from '../http/gateway.ts'
import { classifyKubernetesAnswer } from '../kubernetes/gateway.ts'
import type { Budget } from '../ports/clock.ts'
import { asMap } from './core/kinds/field.ts'
import type { ListMetadata, Texts } from './core/kinds/parts.ts'
import {
  type AnyObject,
  asKind,
  type Kind,
  type Kinds,
  type Patch,
  pluralOf,
  type Reference,
  referenceOf,
  selectorText,
  typeOf,
} from './core/kubernetes.ts'

/** `failure` describes any other outcome than `done` for the status or the log. */
export type ApiOutcome<T = AnyObject> =
  | { readonly kind: 'done'; readonly object: T; readonly failure: null; readonly failureUnlessAbsent: null }
  | { readonly kind: 'absent'; readonly object: null; readonly failure: string; readonly failureUnlessAbsent: null }
  | ApiFailure

/** `refused`: the API server has rejected the request, and `reason` is its message. */
export type ApiFailure = ({ readonly kind: 'refused'; readonly status: number } | { readonly kind: 'unknown' }) &
  Readonly<Record<'reason' | 'failure' | 'failureUnlessAbsent', string>> & { readonly object: null }

export const isForbidden = (outcome: object): boolean => 'status' in outcome && outcome.status === 403

/** Says which objects to list or watch. An empty namespace means all namespaces. */
export interface Selection<K extends Kind = Kind> {
  readonly kind: K
  readonly namespace: string
  readonly labels?: Texts
  /** A list or watch of all Secrets must not transfer their data. */
  readonly isMetadataOnly?: boolean
}

/** Lists come in pages of this size, because all pods of a large site would exceed the size limit of one response. */
const PAGE = 250

/** The API server records this field manager as the owner of the fields that the operator applies. */
const MANAGER = 'matriarch-operator'

/**
 * The API server answers with status 500 for an unknown field and for a failing webhook. An immediate retry would fix neither, so such an answer is
 * `settled`: the gateway passes it on and does not retry.
 */
export function classifyApiAnswer(
  answer: Parameters<typeof classifyKubernetesAnswer>[0] & { readonly body: string },
): Meaning {
  const message = answer.status === 500 ? errorMessage(parseJson(answer.body)) : ''
  return /typed patch object|webhook/.test(message) ? 'settled' : classifyKubernetesAnswer(answer, [])
}

/** Reads and writes Kubernetes objects of any kind. It uses server-side apply, which keeps the fields of other managers. */
export class KubernetesApi {
  readonly #gateway: Gateway

  constructor(gateway: Gateway) {
    this.#gateway = gateway
  }

  get<K extends Kind>(reference: Reference<K>, budget: Budget): Promise<ApiOutcome<Kinds[K]>> {
    return this.#call(reference, { method: 'GET', path: pathOf(reference) }, budget)
  }

  /** Lists the verbs that the API server offers for a kind. Every authenticated account may ask that. */
  async verbsOf(kind: Kind, budget: Budget): Promise<readonly string[] | ApiFailure> {
    const path = `/apis/${typeOf(kind).apiVersion}`
    const group = await this.#call<Kind, { resources?: readonly { name: string; verbs: readonly string[] }[] }>(
      { kind, name: '' },
      { method: 'GET', path },
      budget,
    )
    return 'reason' in group
      ? group
      : (group.object?.resources?.find(({ name }) => name === pluralOf(kind))?.verbs ?? [])
  }

  /**
   * Applies `wanted`, and creates the object if it is missing.
   * @param manager the API server removes the fields that this manager applied earlier and that `wanted` lacks
   */
  apply<T extends AnyObject>(wanted: T, budget: Budget, manager = MANAGER): Promise<ApiOutcome<T>> {
    const reference = referenceOf(wanted)
    const request = withBody('PATCH', pathOf(reference), wanted, 'apply-patch+yaml')
    return this.#call(reference, { ...request, query: { fieldManager: manager, force: 'true' } }, budget)
  }

  /** If the object exists already, this returns it unchanged. */
  async create<T extends AnyObject>(object: T, budget: Budget): Promise<ApiOutcome<T>> {
    const reference = referenceOf(object)
    const outcome = await this.#call<Kind, T>(reference, withBody('POST', collectionOf(reference), object), budget)
    const exists = outcome.kind === 'refused' && outcome.status === 409
    return exists ? (this.get(reference, budget) as Promise<ApiOutcome<T>>) : outcome
  }

  /** Asks in a dry run whether the API server would create the object. It uses another name, because the object may exist. */
  dryRunCreate(object: AnyObject, budget: Budget): Promise<ApiOutcome> {
    const reference = referenceOf(object)
    const trial = { ...object, metadata: { ...object.metadata, name: `${MANAGER}-trial` } }
    const query = { dryRun: 'All', fieldValidation: 'Strict' }
    return this.#call(reference, { ...withBody('POST', collectionOf(reference), trial), query }, budget)
  }

  /** @param mode `status` changes that subresource, and `dry run` only asks whether the API server would accept the changes */
  merge<K extends Kind>(
    reference: Reference<K>,
    changes: Patch<Kinds[K]>,
    budget: Budget,
    mode?: 'status' | 'dry run',
  ): Promise<ApiOutcome<Kinds[K]>> {
    const request = withBody(
      'PATCH',
      pathOf(reference) + (mode === 'status' ? '/status' : ''),
      changes,
      'merge-patch+json',
    )
    return this.#call(reference, { ...request, ...(mode === 'dry run' && { query: { dryRun: 'All' } }) }, budget)
  }

  /** @returns what went wrong */
  async annotate(reference: Reference, annotations: Patch<Texts>, budget: Budget): Promise<string | null> {
    return (await this.merge(reference, { metadata: { annotations } }, budget)).failure
  }

  /** @param options `uid` makes the deletion fail if another object has taken the name, and `orphan` keeps the objects that this one owns */
  delete(reference: Reference, budget: Budget, options: { uid?: string; orphan?: boolean } = {}): Promise<ApiOutcome> {
    const body = {
      kind: 'DeleteOptions',
      apiVersion: 'v1',
      propagationPolicy: options.orphan ? 'Orphan' : 'Background',
      ...(options.uid === undefined ? {} : { preconditions: { uid: options.uid } }),
    }
    return this.#call(reference, withBody('DELETE', pathOf(reference), body), budget)
  }

  /** @returns the objects, or the reason for a failure */
  async list<K extends Kind>(selection: Selection<K>, budget: Budget): Promise<readonly Kinds[K][] | string> {
    const listed = await this.listOrFailure(selection, budget)
    return 'items' in listed ? listed.items : listed.reason
  }

  /** Like `list`, but a failure keeps its kind and HTTP status. A watch can go on from `revision`. */
  async listOrFailure<K extends Kind>(
    selection: Selection<K>,
    budget: Budget,
  ): Promise<{ readonly items: readonly Kinds[K][]; readonly revision: string } | ApiFailure> {
    const { kind } = selection
    const about = { kind, name: '' }
    const items: Kinds[K][] = []
    for (let next = ''; ; ) {
      const request = selecting(selection, 'PartialObjectMetadataList', { limit: String(PAGE), continue: next })
      const page = await this.#call<K, { items?: readonly JsonObject[]; metadata?: ListMetadata }>(
        about,
        request,
        budget,
      )
      if (page.kind === 'absent') return failureAt(about, `there is no kind ${kind}`, 404)
      if (page.kind !== 'done') return page
      items.push(...(page.object.items ?? []).map((item) => listedAs(kind, item)))
      next = page.object.metadata?.continue ?? ''
      if (next === '') return { items, revision: page.object.metadata?.resourceVersion ?? '' }
    }
  }

  /** Passes each change after `revision` to `onChange`, until the watch ends or fails. The caller then has to list again. */
  async watch<K extends Kind>(
    selection: Selection<K>,
    revision: string,
    onChange: (object: Kinds[K], isGone: boolean) => void,
    signal: AbortSignal,
  ): Promise<'ended' | 'forbidden'> {
    const query = { watch: 'true', resourceVersion: revision, timeoutSeconds: '600' }
    const stream = await this.#gateway.stream(selecting(selection, 'PartialObjectMetadata', query), signal)
    if (stream.kind === 'failed') return stream.status === 403 ? 'forbidden' : 'ended'
    let rest = ''
    for await (const chunk of stream.chunks) {
      const lines = (rest + chunk).split('\n')
      rest = lines.pop() ?? ''
      for (const line of lines) {
        const { type, object } = asMap(parseJson(line))
        if (!isObject(object) || type === 'ERROR') return 'ended'
        onChange(listedAs(selection.kind, object), type === 'DELETED')
      }
      if (rest.length > EVENT_MAX) return 'ended'
    }
    return 'ended'
  }

  async #call<K extends Kind, T>(
    about: Omit<Reference<K>, 'namespace'>,
    request: Request,
    budget: Budget,
  ): Promise<ApiOutcome<T>> {
    const answer = await this.#gateway.call(request, budget, 'persist')
    if (answer.kind === 'unreachable') return failureAt(about, answer.reason)
    const { status } = answer
    const object = parseJson(answer.body)
    if (status === 404) return absent(about)
    if (status >= 300 || !isObject(object))
      return failureAt(about, errorMessage(object).slice(0, REASON_MAX) || `status ${status}`, status)
    return succeeded(asKind(about.kind, object) as T)
  }
}

const EVENT_MAX = 8 * 1024 * 1024
const REASON_MAX = 500

const errorMessage = (answer: Json | undefined): string =>
  read(v.object({ message: v.string() }), answer)?.message ?? ''

export function succeeded<T>(object: T): ApiOutcome<T> {
  return { kind: 'done', object, failure: null, failureUnlessAbsent: null }
}

export function absent({ kind, name }: Omit<Reference, 'namespace'>): ApiOutcome<never> {
  return { kind: 'absent', object: null, failure: `${kind} ${name}: not found`, failureUnlessAbsent: null }
}

/** @param status is missing if the API server has not answered */
export function failureAt({ kind, name }: Omit<Reference, 'namespace'>, reason: string, status?: number): ApiFailure {
  const failure = `${kind} ${name}: ${reason}`
  const texts = { object: null, reason, failure, failureUnlessAbsent: failure }
  return status === undefined ? { kind: 'unknown', ...texts } : { kind: 'refused', status, ...texts }
}

/** The items of a list lack their kind. Managed fields are most of an object's size, and a list may have thousands of objects. */
function listedAs<K extends Kind>(kind: K, item: JsonObject): Kinds[K] {
  const { managedFields: _, ...metadata } = asMap(item['metadata'])
  return asKind(kind, { ...item, ...typeOf(kind), metadata })
}

function withBody(method: Request['method'], path: string, body: unknown, type = 'json'): Request {
  return { method, path, body: JSON.stringify(body), headers: { 'content-type': `application/${type}` } }
}

function selecting(selection: Selection, metadataKind: string, query: Texts): Request {
  const labelSelector = selectorText(selection.labels ?? {})
  const accept = `application/json;as=${metadataKind};g=meta.k8s.io;v=v1,application/json`
  return {
    method: 'GET',
    path: collectionOf(selection),
    query: { ...(labelSelector && { labelSelector }), ...query },
    ...(selection.isMetadataOnly && { headers: { accept } }),
  }
}

function collectionOf({ kind, namespace }: Omit<Reference, 'name'>): string {
  const { apiVersion } = typeOf(kind)
  const root = apiVersion.includes('/') ? `/apis/${apiVersion}` : `/api/${apiVersion}`
  return `${root}${namespace === '' ? '' : `/namespaces/${encodeURIComponent(namespace)}`}/${pluralOf(kind)}`
}

const pathOf = (reference: Reference): string => `${collectionOf(reference)}/${encodeURIComponent(reference.name)}`
