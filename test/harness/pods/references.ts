import { chmodSync, chownSync, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Kubernetes } from '../kubernetes.ts'
import type { ContainerSpec, List, PodObject, Volume, VolumeSource } from './objects.ts'
import { pathOf } from './objects.ts'
import { type ServiceObject, serviceLinks } from './service-links.ts'

/** What a pod gets from other objects: the values of its environment and the files of its volumes. */
export class References {
  readonly #api: Kubernetes
  readonly #pod: PodObject
  readonly #addresses: { readonly pod: string; readonly node: string }

  constructor(api: Kubernetes, pod: PodObject, addresses: { readonly pod: string; readonly node: string }) {
    this.#api = api
    this.#pod = pod
    this.#addresses = addresses
  }

  /** @throws when a Secret or ConfigMap that the container refers to does not exist yet */
  async environment({ env = [], envFrom = [] }: ContainerSpec): Promise<Readonly<Record<string, string>>> {
    const values: Record<string, string> = await this.#serviceLinks()
    for (const { prefix = '', secretRef, configMapRef } of envFrom) {
      const found = {
        ...(secretRef ? await this.#data('secrets', secretRef.name, secretRef.optional) : {}),
        ...(configMapRef ? await this.#data('configmaps', configMapRef.name, configMapRef.optional) : {}),
      }
      for (const [key, value] of Object.entries(found)) values[`${prefix}${key}`] = value.toString()
    }
    for (const { name, value = '', valueFrom } of env) {
      const { fieldRef, secretKeyRef: secret, configMapKeyRef: map } = valueFrom ?? {}
      const found = fieldRef
        ? this.#field(fieldRef.fieldPath)
        : secret
          ? (await this.#data('secrets', secret.name, secret.optional))[secret.key]?.toString()
          : map
            ? (await this.#data('configmaps', map.name, map.optional))[map.key]?.toString()
            : expanded(value, values)
      const source = secret ?? map
      if (found === undefined && source && !source.optional)
        throw new Error(`couldn't find key ${source.key} in ${secret ? 'Secret' : 'ConfigMap'} ${source.name}`)
      if (found !== undefined) values[name] = found
    }
    return values
  }

  /**
   * The environment variables that describe the namespace's Services. The Service `kubernetes` is left out, because the lab sets its own variables
   * for the API server.
   */
  async #serviceLinks(): Promise<Record<string, string>> {
    const { metadata, spec } = this.#pod
    if (spec.enableServiceLinks === false) return {}
    const path = `/api/v1/namespaces/${metadata.namespace}/services`
    const { items } = (await this.#api.call('GET', path)) as List<ServiceObject>
    const others = items.filter((one) => one.metadata.name !== 'kubernetes')
    return Object.fromEntries(others.flatMap((one) => Object.entries(serviceLinks(one))))
  }

  /**
   * Makes the folder of a volume, or brings its files up to date, as a kubelet does from time to time.
   * @param claims the folder that holds the persistent volumes
   * @returns the folder
   */
  async volume(volume: Volume, own: string, claims: string): Promise<string> {
    const claim = volume.persistentVolumeClaim?.claimName
    const folder = claim === undefined ? join(own, volume.name) : join(claims, await this.#claimFolder(claim))
    const { fsGroup } = this.#pod.spec.securityContext ?? {}
    const isNew = !existsSync(folder)
    mkdirSync(folder, { recursive: true })
    if (claim !== undefined || volume.emptyDir) {
      if (isNew && fsGroup !== undefined) chownSync(folder, 0, fsGroup)
      if (isNew) chmodSync(folder, fsGroup === undefined ? 0o777 : 0o2775)
      return folder
    }
    for (const source of volume.projected?.sources ?? [volume]) {
      for (const [name, text] of Object.entries(await this.#files(source)))
        replaceFile(join(folder, name), text, source.secret?.defaultMode, fsGroup)
    }
    return folder
  }

  /**
   * The folder of a PersistentVolumeClaim. It is named after the claim's UID, so a recreated claim is empty. If no claim has this name, pods that use
   * the name share one folder.
   */
  async #claimFolder(name: string): Promise<string> {
    const { metadata } = this.#pod
    const answer = await this.#api.ask('GET', pathOf('persistentvolumeclaims', { ...metadata, name }))
    if (answer?.status === 404) return `${metadata.namespace}.${name}`
    if (answer?.status !== 200) throw new Error(`the claim ${name} cannot be read`)
    return `${metadata.namespace}.${name}.${(answer.json as Pick<PodObject, 'metadata'>).metadata.uid}`
  }

  async #files(source: VolumeSource): Promise<Readonly<Record<string, Buffer>>> {
    const { secret, configMap, serviceAccountToken: token, downwardAPI } = source
    const files: Record<string, Buffer> = {}
    if (secret) {
      const data = await this.#data('secrets', secret.secretName ?? secret.name ?? '', secret.optional)
      for (const { key, path } of secret.items ?? Object.keys(data).map((name) => ({ key: name, path: name }))) {
        const value = data[key]
        if (value) files[path] = value
        else if (!secret.optional) throw new Error(`the Secret has no key ${key}`)
      }
    }
    if (configMap) Object.assign(files, await this.#data('configmaps', configMap.name, configMap.optional))
    for (const { path, fieldRef } of downwardAPI?.items ?? [])
      files[path] = Buffer.from(this.#field(fieldRef.fieldPath))
    if (token) {
      const { metadata, spec } = this.#pod
      const account = pathOf('serviceaccounts', { ...metadata, name: spec.serviceAccountName ?? 'default' })
      const request = { spec: { expirationSeconds: token.expirationSeconds ?? 3600 } }
      const answer = (await this.#api.call('POST', `${account}/token`, request)) as { status: { token: string } }
      files[token.path] = Buffer.from(answer.status.token)
    }
    return files
  }

  async #data(kind: string, name: string, isOptional = false): Promise<Readonly<Record<string, Buffer>>> {
    const path = pathOf(kind, { ...this.#pod.metadata, name })
    const answer = await this.#api.ask('GET', path)
    if (answer?.status === 404 && isOptional) return {}
    if (answer?.status !== 200) throw new Error(`${kind}/${name} cannot be read: ${answer?.status ?? 'no answer'}`)
    const { data = {} } = answer.json as { data?: Readonly<Record<string, string>> }
    const encoding = kind === 'secrets' ? 'base64' : 'utf8'
    return Object.fromEntries(Object.entries(data).map(([key, text]) => [key, Buffer.from(text, encoding)]))
  }

  /** Returns the value of a field path of the downward API. */
  #field(path: string): string {
    const { metadata, spec } = this.#pod
    const [, map, key = ''] = /^metadata\.(labels|annotations)\['(.*)'\]$/.exec(path) ?? []
    if (map === 'labels' || map === 'annotations') return metadata[map]?.[key] ?? ''
    const fields: Readonly<Record<string, string | undefined>> = {
      'metadata.name': metadata.name,
      'metadata.namespace': metadata.namespace,
      'metadata.uid': metadata.uid,
      'spec.nodeName': spec.nodeName,
      'spec.serviceAccountName': spec.serviceAccountName,
      'status.podIP': this.#addresses.pod,
      'status.podIPs': this.#addresses.pod,
      'status.hostIP': this.#addresses.node,
    }
    return fields[path] ?? ''
  }
}

/** Replaces `$(NAME)` with the value of an earlier variable. */
export function expanded(text: string, values: Readonly<Record<string, string>>): string {
  return text.replace(/\$\(([^)]+)\)/g, (written, name: string) => values[name] ?? written)
}

/** Replaces a file atomically. */
function replaceFile(path: string, text: Buffer, mode = 0o644, group = 0): void {
  if (existsSync(path) && readFileSync(path).equals(text)) return
  writeFileSync(`${path}.new`, text, { mode })
  chownSync(`${path}.new`, 0, group)
  renameSync(`${path}.new`, path)
}
