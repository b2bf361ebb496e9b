// Kubernetes' control plane, in the network of node 0. One certificate serves as the CA and for every client and server.
import { readFileSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:https'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { stringify } from 'yaml'
import { command } from '../harness/shell.ts'
import { sleep, until } from '../harness/wait.ts'
import { Daemon, flags } from './daemon.ts'
import { API_PORT, addressOf, SERVICES } from './network.ts'

export class ControlPlane {
  readonly apiServer: Daemon
  readonly #agent: Agent

  private constructor(apiServer: Daemon, agent: Agent) {
    this.apiServer = apiServer
    this.#agent = agent
  }

  /** @param graceSeconds how long a node may be silent before it is NotReady; by default Kubernetes decides */
  static async start(folder: string, graceSeconds?: number): Promise<ControlPlane> {
    const [cert, key] = [join(folder, 'tls.crt'), join(folder, 'tls.key')]
    const names = `IP:127.0.0.1,IP:${addressOf(0)},IP:${SERVICES.replace('0/24', '1')},DNS:kubernetes.default.svc`
    const subject = ['-subj', '/O=system:masters/CN=lab', '-addext', `subjectAltName=${names}`]
    await command([
      'openssl',
      'req',
      '-x509',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-keyout',
      key,
      '-out',
      cert,
      ...subject,
    ])
    // The two kubeconfigs use different addresses, so that a firewall can tell the kubelet of node 0 from the control plane.
    const kubeconfig = join(folder, 'admin.conf')
    writeFileSync(kubeconfig, kubeconfigFor('127.0.0.1', cert, key))
    writeFileSync(join(folder, 'node.conf'), kubeconfigFor(addressOf(0), cert, key))
    const start = (program: string, options: Parameters<typeof flags>[0]): Daemon =>
      new Daemon(program, [program, ...flags(options)])
    start('etcd', { 'data-dir': join(folder, 'memory/etcd') })
    const apiServer = start('kube-apiserver', {
      'etcd-servers': 'http://127.0.0.1:2379',
      'advertise-address': addressOf(0),
      'service-cluster-ip-range': SERVICES,
      'tls-cert-file': cert,
      'tls-private-key-file': key,
      'client-ca-file': cert,
      'authorization-mode': 'RBAC',
      'kubelet-client-certificate': cert,
      'kubelet-client-key': key,
      'kubelet-preferred-address-types': 'InternalIP',
      'service-account-issuer': 'https://kubernetes.default.svc',
      'service-account-key-file': key,
      'service-account-signing-key-file': key,
    })
    const [pem, secret] = [readFileSync(cert), readFileSync(key)]
    const plane = new ControlPlane(apiServer, new Agent({ keepAlive: true, ca: pem, cert: pem, key: secret }))
    await plane.answers()
    const common = { kubeconfig, 'leader-elect': false, 'secure-port': 0 }
    start('kube-scheduler', common)
    start('kube-controller-manager', {
      ...common,
      'service-account-private-key-file': key,
      'root-ca-file': cert,
      'flex-volume-plugin-dir': join(folder, 'volume-plugins'),
      ...(graceSeconds !== undefined && { 'node-monitor-grace-period': `${graceSeconds}s` }),
    })
    return plane
  }

  async answers(): Promise<void> {
    await until('the API server answers', 180_000, () => sleep(250).then(() => this.get('/api/v1/namespaces/default')))
  }

  /** @throws unless the answer is 200 */
  get<T>(path: string): Promise<T> {
    return new Promise((resolve, reject) => {
      const options = { host: '127.0.0.1', port: API_PORT, path, agent: this.#agent }
      const sent = request({ ...options, signal: AbortSignal.timeout(30_000) }, (response) => {
        if (response.statusCode === 200) resolve(json(response) as Promise<T>)
        else reject(new Error(`GET ${path}: HTTP ${response.resume().statusCode}`))
      })
      sent.on('error', reject).end()
    })
  }

  async list<T>(path: string): Promise<readonly T[]> {
    return (await this.get<{ items: T[] }>(path)).items
  }
}

function kubeconfigFor(host: string, cert: string, key: string): string {
  return stringify({
    apiVersion: 'v1',
    kind: 'Config',
    'current-context': 'lab',
    contexts: [{ name: 'lab', context: { cluster: 'lab', user: 'lab' } }],
    clusters: [{ name: 'lab', cluster: { server: `https://${host}:${API_PORT}`, 'certificate-authority': cert } }],
    users: [{ name: 'lab', user: { 'client-certificate': cert, 'client-key': key } }],
  })
}

/** @param words separated by spaces */
export const kubectl = (words: string, stdin?: string): Promise<string> =>
  command(['kubectl', ...words.split(' ')], stdin)
