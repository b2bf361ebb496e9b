import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises'
import { Agent, request } from 'node:https'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { Etcd } from './etcd.ts'
import type { Answer } from './http.ts'
import { freePorts } from './ports.ts'
import { type Program, startProgram } from './processes.ts'
import { until } from './wait.ts'

/** Returns the path of a program that `scripts/kubernetes.mjs` has installed, or `null`. Tests that need the program then report that it is missing. */
export function kubernetesProgram(
  name: 'kube-apiserver' | 'kube-controller-manager' | 'kube-scheduler' | 'kubectl' | 'helm',
): string | null {
  const path = resolve(process.env['KUBERNETES_BIN'] ?? join(homedir(), '.cache/matriarch/kubernetes/bin'), name)
  return existsSync(path) ? path : null
}

export const apiServerBinary = (): string | null => kubernetesProgram('kube-apiserver')

/** The controller manager creates the pods of a StatefulSet, the Endpoints of a Service, and accounts with their tokens. */
export const controllersBinary = (): string | null => kubernetesProgram('kube-controller-manager')

export interface KubernetesOptions {
  readonly binary: string
  readonly etcd: string
  /** An existing folder. */
  readonly folder: string
  /** The path of the controller manager. By default none runs, and tests create the pod objects themselves. */
  readonly controllers?: string
  /** The listen address. The default is 127.0.0.1, which the API does not advertise among its servers. */
  readonly address?: string
  /** Addresses for Services; the first is that of the API itself. */
  readonly services?: string
}

export const NAMESPACE = '/api/v1/namespaces/default'
/** The administrator's token. It is random, because its holder can create pods, and the test's nodes run pods as processes of this machine. */
const ADMIN = randomBytes(16).toString('hex')

/** The controllers to run: those that need no cloud provider, and whose work the simulated nodes do not already do. */
const CONTROLLERS =
  'clusterrole-aggregation,deployment,disruption,endpoint,endpointslice,endpointslicemirroring,garbagecollector,job,namespace,nodelifecycle,podgc,' +
  'pvc-protection,replicaset,resourcequota,root-ca-cert-publisher,serviceaccount,serviceaccount-token,statefulset,taint-eviction-controller'

/** Go's garbage collector runs less often with this, which trades memory for CPU time. */
const LEAN = { user: null, env: { GOGC: '400' } } as const

/** A real API server on an etcd of its own, optionally with the controller manager. */
export class Kubernetes {
  readonly port: number
  readonly #options: KubernetesOptions
  readonly #etcd: Etcd
  #program: Program | null = null
  #controllers: Program | null = null
  #agent: Agent | null = null

  private constructor(options: KubernetesOptions, etcd: Etcd, port: number) {
    this.#options = options
    this.#etcd = etcd
    this.port = port
  }

  static async create(options: KubernetesOptions): Promise<Kubernetes> {
    const [etcd] = await Etcd.create({ binary: options.etcd, folder: options.folder, user: null })
    const [port = 0] = await freePorts(1)
    if (!etcd) throw new Error('no etcd')
    return new Kubernetes(options, etcd, port)
  }

  /** Starts it, or starts it again on the same data; returns when it is ready. */
  async start(): Promise<void> {
    const { binary, folder } = this.#options
    if (!this.#etcd.isRunning) await this.#etcd.start()
    const certificates = join(folder, 'certificates')
    await mkdir(certificates, { recursive: true })
    const key = join(folder, 'accounts.key')
    if (!existsSync(key)) await writeFile(key, newKey())
    const tokens = join(folder, 'tokens.csv')
    await writeFile(tokens, `${ADMIN},admin,1,"system:masters"\nagent,agent,2,""\n`, { mode: 0o600 })
    const { controllers, address, services = '10.0.0.0/24' } = this.#options
    const flags = {
      'etcd-servers': this.#etcd.url,
      'cert-dir': certificates,
      'secure-port': this.port,
      'bind-address': this.address,
      // A loopback address is refused.
      'advertise-address': address ?? '192.0.2.1',
      'service-cluster-ip-range': services,
      'service-account-issuer': 'https://kubernetes.default.svc',
      'service-account-key-file': key,
      'service-account-signing-key-file': key,
      // Without the controller manager no service accounts exist, so pods must be admitted without one.
      ...(controllers === undefined ? { 'disable-admission-plugins': 'ServiceAccount' } : {}),
      'authorization-mode': 'RBAC',
      'token-auth-file': tokens,
    }
    const argv = [binary, ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)]
    const program = await startProgram(argv, { logFile: join(folder, 'kubernetes.log'), cwd: folder, ...LEAN })
    this.#program = program
    await until('the API server is ready', 90_000, async () => {
      if (program.exit() !== null) throw new Error('the API server ended at once')
      if (!existsSync(join(certificates, 'apiserver.crt'))) return false
      // The certificate is read on each try, because the server may still be writing it.
      this.#agent?.destroy()
      this.#agent = new Agent({ keepAlive: true, ca: await readFile(join(certificates, 'apiserver.crt')) })
      return (await this.ask('GET', '/readyz'))?.status === 200 && (await this.ask('GET', NAMESPACE))?.status === 200
    })
    if (controllers !== undefined && !this.#controllers) await this.#startControllers(controllers, key)
  }

  async #startControllers(binary: string, key: string): Promise<void> {
    const { folder } = this.#options
    const [port = 0] = await freePorts(1)
    const flags = {
      kubeconfig: await this.kubeconfig(),
      'leader-elect': 'false',
      'service-account-private-key-file': key,
      'root-ca-file': join(folder, 'certificates/apiserver.crt'),
      'cert-dir': join(folder, 'certificates-of-controllers'),
      'secure-port': port,
      'bind-address': '127.0.0.1',
      'node-monitor-period': '1s',
      'node-monitor-grace-period': '15s',
      controllers: CONTROLLERS,
    }
    const argv = [binary, ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)]
    this.#controllers = await startProgram(argv, { logFile: join(folder, 'controllers.log'), cwd: folder, ...LEAN })
    const account = `${NAMESPACE}/serviceaccounts/default`
    await until('the controllers work', 60_000, async () => (await this.ask('GET', account))?.status === 200)
  }

  get address(): string {
    return this.#options.address ?? '127.0.0.1'
  }

  get isRunning(): boolean {
    return this.#program !== null && this.#program.exit() === null
  }

  /** Stops the API server. Its data stay in etcd. */
  async stop(): Promise<void> {
    this.#program?.signal('SIGCONT')
    this.#program?.signal('SIGKILL')
    await this.#program?.ended
    this.#program = null
  }

  async close(): Promise<void> {
    this.#controllers?.signal('SIGKILL')
    await this.#controllers?.ended
    await this.stop()
    this.#agent?.destroy()
    await this.#etcd.stop()
  }

  /** The server keeps its connections open and answers nothing. */
  freeze(): void {
    this.#program?.signal('SIGSTOP')
  }

  thaw(): void {
    this.#program?.signal('SIGCONT')
  }

  /**
   * Writes a kubeconfig file for clients.
   * @param user `admin`, `agent` (who has the rights that the test grants), or the `user` entry of a kubeconfig
   */
  async kubeconfig(user: string | Readonly<Record<string, unknown>> = 'admin'): Promise<string> {
    const path = join(this.#options.folder, `kubeconfig-${typeof user === 'string' ? user : 'other'}`)
    const described = typeof user === 'string' ? { token: user === 'admin' ? ADMIN : user } : user
    const document = {
      'current-context': 'test',
      clusters: [
        {
          name: 'test',
          cluster: {
            server: `https://${this.address}:${this.port}`,
            'certificate-authority': join(this.#options.folder, 'certificates/apiserver.crt'),
          },
        },
      ],
      users: [{ name: 'test', user: described }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
    }
    // Agents that run as another user must read the file. That is allowed only without controllers, when no object starts a process.
    const mode = this.#options.controllers === undefined ? 0o644 : 0o600
    // Another kubectl may be reading the file, and would take an empty one to mean localhost:8080.
    const fresh = `${path}.${randomBytes(6).toString('hex')}`
    await writeFile(fresh, JSON.stringify(document), { mode })
    await rename(fresh, path)
    return path
  }

  /** A pod as a StatefulSet and a kubelet would make it. */
  async createPod(
    name: string,
    labels: Readonly<Record<string, string>>,
    { namespace = 'default', ip = '10.1.0.1' } = {},
  ): Promise<void> {
    const pods = `/api/v1/namespaces/${namespace}/pods`
    const spec = { containers: [{ name: 'postgres', image: 'none' }], hostname: name, nodeName: 'none' }
    await this.call('POST', pods, { metadata: { name, labels }, spec })
    await this.call('PATCH', `${pods}/${name}/status`, { status: { phase: 'Running', podIP: ip } })
  }

  /** Deletes a pod as `kubectl delete --force` does. Its processes do not notice. */
  async deletePod(name: string, namespace = 'default'): Promise<void> {
    await this.call('DELETE', `/api/v1/namespaces/${namespace}/pods/${name}`, { gracePeriodSeconds: 0 })
  }

  /** Sends any request of the API. @throws unless it succeeds */
  async call(method: string, path: string, body?: unknown): Promise<unknown> {
    const answer = await this.ask(method, path, body)
    if (answer === null || answer.status >= 300) throw new Error(`${method} ${path}: ${answer?.text ?? 'no answer'}`)
    return answer.json
  }

  /** @returns `null` when nothing answered */
  ask(method: string, path: string, body?: unknown, token = ADMIN): Promise<Answer | null> {
    return new Promise((done) => {
      const text = body === undefined ? '' : JSON.stringify(body)
      const headers = {
        'content-length': Buffer.byteLength(text),
        authorization: `Bearer ${token}`,
        'content-type': method === 'PATCH' ? `application/${patchOf(path)}+json` : 'application/json',
      }
      const sent = request(
        { host: this.address, port: this.port, method, path, headers, agent: this.#agent ?? undefined, timeout: 5000 },
        (response) => {
          let answer = ''
          response.setEncoding('utf8')
          response.on('data', (chunk: string) => (answer += chunk))
          response.on('error', () => done(null))
          response.on('end', () => done({ status: response.statusCode ?? 0, text: answer, json: parsed(answer) }))
        },
      )
      sent.on('timeout', () => sent.destroy(new Error('timeout')))
      sent.on('error', () => done(null))
      sent.end(text)
    })
  }
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}

function newKey(): string {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  return privateKey.export({ type: 'pkcs1', format: 'pem' }).toString()
}

/** Custom resources do not support a strategic merge patch, so their lists are replaced as a whole. */
function patchOf(path: string): string {
  return path.startsWith('/apis/acid.zalan.do/') ? 'merge-patch' : 'strategic-merge-patch'
}
