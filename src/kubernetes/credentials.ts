import { readFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { isObject, type Json, type JsonObject } from '../cluster/json.ts'
import { isTruthy, parseBool, textForm } from '../cluster/values.ts'
import { parseYaml } from '../config/yaml.ts'
import type { TlsSettings } from '../http/tls.ts'

/** Where the API is and how we show who we are. */
export interface ApiServer {
  /** Without a path. */
  readonly url: string
  /** For the header; `null`: the certificate alone says it. */
  readonly authorization: string | null
  readonly tls: Pick<TlsSettings, 'ca' | 'cert' | 'key' | 'rejectUnauthorized'>
}

export type Environment = Readonly<Record<string, string | undefined>>

const ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'
const DEFAULT_CONTEXT = 'kind-kind'

/**
 * In a pod its service account, elsewhere the configuration of `kubectl` (spec dcs.md 3.7, Connection). Reads the files as
 * they are now: tokens and certificates are replaced while we run.
 * @returns why there is none, in one line and without what the files say
 */
export function readApiServer(
  { cacert, context }: { readonly cacert: string | null; readonly context: string | null },
  environment: Environment,
): ApiServer | string {
  const [host, port] = [environment['KUBERNETES_SERVICE_HOST'], environment['KUBERNETES_SERVICE_PORT']]
  try {
    const token = host && port ? readIfThere(`${ACCOUNT}/token`).trim() : ''
    const ca = token === '' ? '' : readIfThere(cacert ?? `${ACCOUNT}/ca.crt`)
    if (host && token !== '' && ca !== '') {
      const url = `https://${host.includes(':') ? `[${host}]` : host}:${port}`
      return { url, authorization: `Bearer ${token}`, tls: { ca, rejectUnauthorized: true } }
    }
    const path = environment['KUBECONFIG'] || resolve(environment['HOME'] ?? '/', '.kube/config')
    return fromKubeconfig(path, context)
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}

/** @throws with the path and what is missing */
function fromKubeconfig(path: string, wanted: string | null): ApiServer {
  const parsed = parseYaml(read(path).toString('utf8'))
  if (parsed.kind === 'error') throw new Error(`${path}: ${parsed.message}`)
  const document = isObject(parsed.value) ? parsed.value : {}
  const contexts = document['contexts']
  const current = textForm(document['current-context'])
  const name = wanted ?? (named(contexts, DEFAULT_CONTEXT) ? DEFAULT_CONTEXT : current)
  const context = part(named(contexts, name), 'context')
  if (!context) throw new Error(`${path} has no context '${name}'`)
  const cluster = part(named(document['clusters'], textForm(context['cluster'])), 'cluster')
  const user = part(named(document['users'], textForm(context['user'])), 'user') ?? {}
  const server = textForm(cluster?.['server']).replace(/\/+$/, '')
  if (!cluster || !/^https?:\/\/[^/]+$/.test(server)) {
    throw new Error(`${path}: the cluster of context '${name}' has no server of the form https://host[:port]`)
  }
  const file = (section: JsonObject, key: string): Buffer | undefined => {
    if (isTruthy(section[`${key}-data`])) return Buffer.from(textForm(section[`${key}-data`]), 'base64')
    return isTruthy(section[key]) ? read(resolve(dirname(path), textForm(section[key]))) : undefined
  }
  const [ca, cert, key] = [
    file(cluster, 'certificate-authority'),
    file(user, 'client-certificate'),
    file(user, 'client-key'),
  ]
  return {
    url: server,
    authorization: authorizationOf(user, path),
    tls: {
      rejectUnauthorized: parseBool(cluster['insecure-skip-tls-verify']) !== true,
      ...(ca ? { ca } : {}),
      ...(cert && key ? { cert, key } : {}),
    },
  }
}

function authorizationOf(user: JsonObject, path: string): string | null {
  if (isTruthy(user['token'])) return `Bearer ${textForm(user['token'])}`
  if (isTruthy(user['tokenFile'])) {
    return `Bearer ${read(resolve(dirname(path), textForm(user['tokenFile'])))
      .toString('utf8')
      .trim()}`
  }
  if (!isTruthy(user['username'])) return null
  const pair = `${textForm(user['username'])}:${textForm(user['password'])}`
  return `Basic ${Buffer.from(pair, 'utf8').toString('base64')}`
}

function named(list: Json | undefined, name: string): JsonObject | null {
  const items: readonly Json[] = Array.isArray(list) ? (list as readonly Json[]) : []
  return items.find((item): item is JsonObject => isObject(item) && item['name'] === name) ?? null
}

function part(entry: JsonObject | null, key: string): JsonObject | null {
  const value = entry?.[key]
  return isObject(value) ? value : null
}

function readIfThere(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

function read(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    throw new Error(`cannot read ${path}: ${(error as NodeJS.ErrnoException).code ?? 'unreadable'}`, { cause: error })
  }
}
