/*
 * Finds the address of the Kubernetes API and the credentials for it, in the pod's service account or in kubeconfig files.
 */

import { existsSync, readFileSync } from 'node:fs'
import { delimiter, dirname, resolve } from 'node:path'
import { errorText } from '../cluster/text/error-text.ts'
import { joinHostPort } from '../cluster/text/host-port.ts'
import { isObject, type Json, type JsonObject } from '../cluster/text/json.ts'
import { isTruthy, parseBool, textForm } from '../cluster/text/values.ts'
import { homeDirectory } from '../config/system-user.ts'
import { parseYaml } from '../config/yaml/yaml.ts'
import type { TlsSettings } from '../http/tls.ts'

/** Holds the address of the Kubernetes API and the credentials for it. */
export interface ApiServer {
  /** The URL has no path. */
  readonly url: string
  /** The value of the Authorization header, or `null` if the client certificate alone authenticates. */
  readonly authorization: string | null
  readonly tls: Pick<TlsSettings, 'ca' | 'cert' | 'key' | 'rejectUnauthorized'>
}

export type Environment = Readonly<Record<string, string | undefined>>

const SERVICE_ACCOUNT_DIR = '/var/run/secrets/kubernetes.io/serviceaccount'
/** This is Patroni's default. Matriarch uses it only for a kubeconfig without a current context. */
const FALLBACK_CONTEXT = 'kind-kind'

/**
 * Uses the pod's service account, and outside a pod the configuration of `kubectl` (spec dcs.md 3.7, Connection). It reads the files anew on
 * each call, because tokens and certificates are replaced while the program runs.
 * @returns the server, or a one-line reason that quotes nothing from the files
 */
export function readApiServer(
  { cacert, context }: { readonly cacert: string | null; readonly context: string | null },
  environment: Environment,
): ApiServer | string {
  const [host, port] = [environment['KUBERNETES_SERVICE_HOST'], environment['KUBERNETES_SERVICE_PORT']]
  try {
    const token = host && port ? readIfThere(`${SERVICE_ACCOUNT_DIR}/token`).trim() : ''
    const ca = token === '' ? '' : readIfThere(cacert ?? `${SERVICE_ACCOUNT_DIR}/ca.crt`)
    if (host && token !== '' && ca !== '') {
      const url = `https://${joinHostPort(host, port ?? null)}`
      return { url, authorization: `Bearer ${token}`, tls: { ca, rejectUnauthorized: true } }
    }
    const pathList = environment['KUBECONFIG'] || resolve(environment['HOME'] ?? homeDirectory(), '.kube/config')
    return fromKubeconfig(pathList, context)
  } catch (error) {
    return errorText(error)
  }
}

/** The keys of a kubeconfig whose values are paths. A relative path counts from the folder of the file that has it. */
const FILE_KEYS = ['certificate-authority', 'client-certificate', 'client-key', 'tokenFile']

/** Merges the files of KUBECONFIG as kubectl does: missing ones are skipped, and the first entry with a name wins. */
function readKubeconfigs(pathList: string): JsonObject {
  const paths = pathList.split(delimiter).filter(Boolean)
  const present = paths.filter((path) => existsSync(path))
  // If no file exists at all, the attempt to read the first one gives the error message.
  const files = (present.length > 0 ? present : paths).map((path) => {
    const parsed = parseYaml(read(path).toString('utf8'))
    if (parsed.kind === 'error') throw new Error(`${path}: ${parsed.message}`)
    return { path, document: isObject(parsed.value) ? parsed.value : {} }
  })
  const entries = (key: string): readonly Json[] =>
    files.flatMap(({ path, document }) => {
      const list = document[`${key}s`]
      return (Array.isArray(list) ? list : []).filter(isObject).map((entry) => {
        const section = sectionOf(entry, key)
        const absolute = FILE_KEYS.filter((one) => isTruthy(section?.[one])).map(
          (one) => [one, resolve(dirname(path), textForm(section?.[one]))] as const,
        )
        return { ...entry, [key]: section && { ...section, ...Object.fromEntries(absolute) } }
      })
    })
  const current = files.map(({ document }) => document['current-context']).find(isTruthy) ?? FALLBACK_CONTEXT
  return {
    'current-context': current,
    contexts: entries('context'),
    clusters: entries('cluster'),
    users: entries('user'),
  }
}

/**
 * @param path one kubeconfig file, or a list of them as in KUBECONFIG
 * @throws an error that names the path and what is missing
 */
function fromKubeconfig(path: string, wanted: string | null): ApiServer {
  const document = readKubeconfigs(path)
  const name = wanted ?? textForm(document['current-context'])
  const context = sectionOf(entryNamed(document['contexts'], name), 'context')
  if (!context) throw new Error(`${path} has no context '${name}'`)
  const cluster = sectionOf(entryNamed(document['clusters'], textForm(context['cluster'])), 'cluster')
  const user = sectionOf(entryNamed(document['users'], textForm(context['user'])), 'user') ?? {}
  const server = textForm(cluster?.['server']).replace(/\/+$/, '')
  if (!cluster || !/^https?:\/\/[^/]+$/.test(server)) {
    throw new Error(`${path}: the cluster of context '${name}' has no server of the form https://host[:port]`)
  }
  // A kubeconfig has a certificate or key either inline, in base64 under `KEY-data`, or as a path under `KEY`.
  const file = (section: JsonObject, key: string): Buffer | undefined => {
    if (isTruthy(section[`${key}-data`])) return Buffer.from(textForm(section[`${key}-data`]), 'base64')
    return isTruthy(section[key]) ? read(textForm(section[key])) : undefined
  }
  const [ca, cert, key] = [
    file(cluster, 'certificate-authority'),
    file(user, 'client-certificate'),
    file(user, 'client-key'),
  ]
  const plugin = ['exec', 'auth-provider'].find((key) => isTruthy(user[key]))
  if (plugin && authorizationOf(user) === null && !(cert && key))
    throw new Error(
      `${path}: the user of context '${name}' logs in by ${plugin}, which is not supported: use a token (kubectl create token) or a client certificate`,
    )
  return {
    url: server,
    authorization: authorizationOf(user),
    tls: {
      rejectUnauthorized: parseBool(cluster['insecure-skip-tls-verify']) !== true,
      ...(ca ? { ca } : {}),
      ...(cert && key ? { cert, key } : {}),
    },
  }
}

function authorizationOf(user: JsonObject): string | null {
  if (isTruthy(user['token'])) return `Bearer ${textForm(user['token'])}`
  if (isTruthy(user['tokenFile'])) return `Bearer ${read(textForm(user['tokenFile'])).toString('utf8').trim()}`
  if (!isTruthy(user['username'])) return null
  const pair = `${textForm(user['username'])}:${textForm(user['password'])}`
  return `Basic ${Buffer.from(pair, 'utf8').toString('base64')}`
}

function entryNamed(list: Json | undefined, name: string): JsonObject | null {
  const items: readonly Json[] = Array.isArray(list) ? (list as readonly Json[]) : []
  return items.find((item): item is JsonObject => isObject(item) && item['name'] === name) ?? null
}

function sectionOf(entry: JsonObject | null, key: string): JsonObject | null {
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
