/*
 * Finds the address of the Kubernetes API and the credentials for it, in the pod's service account or in kubeconfig files.
 */

import { existsSync, readFileSync } from 'node:fs'
import { delimiter, dirname, resolve } from 'node:path'
import * as v from 'valibot'
import { errorText } from '../cluster/text/error-text.ts'
import { joinHostPort } from '../cluster/text/host-port.ts'
import * as s from '../cluster/text/schema.ts'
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

type Kubeconfig = s.Output<ReturnType<typeof kubeconfigSchema>>
type User = NonNullable<Kubeconfig['users'][number]['user']>

/** @param folder that of the file, from which its relative paths count */
function kubeconfigSchema(folder: string) {
  const given = s.parsed(s.text, (value) => (isTruthy(value) ? textForm(value) : null))
  const text = s.orNull(given)
  const path = s.orNull(
    v.pipe(
      given,
      v.transform((relative) => resolve(folder, relative)),
    ),
  )
  const cluster = s.object({
    server: text,
    'certificate-authority': path,
    'certificate-authority-data': text,
    'insecure-skip-tls-verify': s.or(s.json, null),
  })
  const user = s.object({
    'client-certificate': path,
    'client-certificate-data': text,
    'client-key': path,
    'client-key-data': text,
    token: text,
    tokenFile: path,
    username: text,
    password: s.or(s.json, null),
    exec: text,
    'auth-provider': text,
  })
  return s.object({
    'current-context': text,
    contexts: s.listOf(s.object({ name: s.text, context: s.orNull(s.object({ cluster: text, user: text })) })),
    clusters: s.listOf(s.object({ name: s.text, cluster: s.orNull(cluster) })),
    users: s.listOf(s.object({ name: s.text, user: s.orNull(user) })),
  })
}

/** Reads the files of KUBECONFIG. As in kubectl, missing ones are skipped. */
function readKubeconfigs(pathList: string): readonly Kubeconfig[] {
  const paths = pathList.split(delimiter).filter(Boolean)
  const present = paths.filter((path) => existsSync(path))
  // If no file exists at all, the attempt to read the first one gives the error message.
  return (present.length > 0 ? present : paths).map((path) => {
    const parsed = parseYaml(read(path).toString('utf8'))
    if (parsed.kind === 'error') throw new Error(`${path}: ${parsed.message}`)
    return s.readFields(kubeconfigSchema(dirname(path)), parsed.value)
  })
}

/**
 * @param path one kubeconfig file, or a list of them as in KUBECONFIG
 * @throws an error that names the path and what is missing
 */
function fromKubeconfig(path: string, wanted: string | null): ApiServer {
  const files = readKubeconfigs(path)
  const name = wanted ?? files.map((file) => file['current-context']).find(Boolean) ?? FALLBACK_CONTEXT
  const context = firstNamed(
    name,
    files.flatMap(({ contexts }) => contexts),
  )?.context
  if (!context) throw new Error(`${path} has no context '${name}'`)
  const cluster = firstNamed(
    context.cluster,
    files.flatMap(({ clusters }) => clusters),
  )?.cluster
  const user = firstNamed(
    context.user,
    files.flatMap(({ users }) => users),
  )?.user
  const server = cluster?.server?.replace(/\/+$/, '') ?? ''
  if (!cluster || !/^https?:\/\/[^/]+$/.test(server)) {
    throw new Error(`${path}: the cluster of context '${name}' has no server of the form https://host[:port]`)
  }
  const ca = inlineOrFile(cluster['certificate-authority-data'], cluster['certificate-authority'])
  const cert = user && inlineOrFile(user['client-certificate-data'], user['client-certificate'])
  const key = user && inlineOrFile(user['client-key-data'], user['client-key'])
  const authorization = user ? authorizationOf(user) : null
  const plugin = (['exec', 'auth-provider'] as const).find((one) => user?.[one])
  if (plugin && authorization === null && !(cert && key))
    throw new Error(
      `${path}: the user of context '${name}' logs in by ${plugin}, which is not supported: use a token (kubectl create token) or a client certificate`,
    )
  return {
    url: server,
    authorization,
    tls: {
      rejectUnauthorized: parseBool(cluster['insecure-skip-tls-verify']) !== true,
      ...(ca ? { ca } : {}),
      ...(cert && key ? { cert, key } : {}),
    },
  }
}

function firstNamed<T extends { readonly name: string }>(name: string | null, entries: readonly T[]): T | undefined {
  return entries.find((entry) => entry.name === name)
}

function inlineOrFile(base64: string | null, path: string | null): Buffer | null {
  if (base64 !== null) return Buffer.from(base64, 'base64')
  return path === null ? null : read(path)
}

function authorizationOf({ token, tokenFile, username, password }: User): string | null {
  if (token !== null) return `Bearer ${token}`
  if (tokenFile !== null) return `Bearer ${read(tokenFile).toString('utf8').trim()}`
  return username === null ? null : `Basic ${Buffer.from(`${username}:${textForm(password)}`).toString('base64')}`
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
