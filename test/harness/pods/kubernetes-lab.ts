import { chmodSync, existsSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { apiServerBinary, controllersBinary, Kubernetes } from '../kubernetes.ts'
import { logTail } from '../log-tail.ts'
import { Network } from '../network.ts'
import { removeTree } from '../remove-tree.ts'
import { TcpRelay } from '../tcp-relay.ts'
import type { Container, Image } from './container.ts'
import { Nodes } from './nodes.ts'
import type { Metadata } from './objects.ts'

export interface LabOptions {
  readonly nodes: readonly string[]
  /** Returns the image with this name. */
  readonly images: (name: string) => Image
  readonly etcd: string
}

/** The resource name in API paths for each kind. */
const GROUPS: Readonly<Record<string, string>> = {
  ConfigMap: 'configmaps',
  Endpoints: 'endpoints',
  Pod: 'pods',
  PodDisruptionBudget: 'poddisruptionbudgets',
  Role: 'roles',
  RoleBinding: 'rolebindings',
  ClusterRole: 'clusterroles',
  ClusterRoleBinding: 'clusterrolebindings',
  Secret: 'secrets',
  Service: 'services',
  ServiceAccount: 'serviceaccounts',
  StatefulSet: 'statefulsets',
  Deployment: 'deployments',
  Namespace: 'namespaces',
  CustomResourceDefinition: 'customresourcedefinitions',
  postgresql: 'postgresqls',
}

/** A whole Kubernetes on this machine: the real control plane, and nodes on which pods are processes in namespaces. Needs root. */
export class KubernetesLab {
  readonly api: Kubernetes
  /**
   * The Service `kubernetes`, by which pods find the API. There is no proxy for other Services: their clients look at the Endpoints.
   */
  readonly service: TcpRelay
  readonly nodes: Nodes
  readonly folder: string
  readonly #network: Network

  private constructor(folder: string, network: Network, parts: Pick<KubernetesLab, 'api' | 'service' | 'nodes'>) {
    this.folder = folder
    this.#network = network
    this.api = parts.api
    this.service = parts.service
    this.nodes = parts.nodes
  }

  static async start({ nodes: names, images, etcd }: LabOptions): Promise<KubernetesLab> {
    const [binary, controllers] = [apiServerBinary(), controllersBinary()]
    if (binary === null || controllers === null) {
      throw new Error('there is no control plane: node scripts/kubernetes.mjs installs it or says why')
    }
    const network = await Network.open()
    const folder = mkdtempSync(join(tmpdir(), 'matriarch-pods-'))
    // Containers run as any user, so other users may enter the folder. They may not list it.
    chmodSync(folder, 0o711)
    const { address, spare } = network
    const api = await Kubernetes.create({ binary, etcd, folder, controllers, address, services: spare.range })
    const service = new TcpRelay({ host: spare.first, port: 443 }, { host: address, port: api.port })
    const env = {
      KUBERNETES_SERVICE_HOST: spare.first,
      KUBERNETES_SERVICE_PORT: '443',
      KUBERNETES_SERVICE_PORT_HTTPS: '443',
    }
    const nodes = new Nodes(names, network, { api, nodeAddress: network.address, images, folder, env })
    const lab = new KubernetesLab(folder, network, { api, service, nodes })
    try {
      await api.start()
      await network.addAddress(spare.first)
      await service.open()
      await nodes.start()
      return lab
    } catch (error) {
      await lab.close()
      throw error
    }
  }

  /** Creates or patches objects, like `kubectl apply`, but never removes a field. @param text one or more YAML documents */
  async apply(text: string): Promise<void> {
    for (const document of parseAllDocuments(text)) {
      const object = document.toJS() as { apiVersion: string; kind: string; metadata: Metadata }
      const { apiVersion, kind, metadata } = object
      const kinds = GROUPS[kind]
      if (kinds === undefined) throw new Error(`the lab knows no objects of the kind ${kind}`)
      const base = apiVersion.includes('/') ? `/apis/${apiVersion}` : `/api/${apiVersion}`
      const isEverywhere = /^(Cluster|Namespace|CustomResource)/.test(kind)
      const place = isEverywhere ? '' : `/namespaces/${metadata.namespace ?? 'default'}`
      const created = await this.api.ask('POST', `${base}${place}/${kinds}`, object)
      if (created?.status === 409) await this.api.call('PATCH', `${base}${place}/${kinds}/${metadata.name}`, object)
      else if (created?.status !== 201) throw new Error(`${kind} ${metadata.name}: ${created?.text ?? 'no answer'}`)
    }
  }

  container(pod: string): Container {
    const container = this.nodes.pod(pod)?.container()
    if (!container) throw new Error(`no container of ${pod} runs`)
    return container
  }

  /** The end of what each container has written, for the report of a failed test. */
  logTails(lines: number): string {
    const logs = join(this.folder, 'logs')
    return (existsSync(logs) ? readdirSync(logs) : [])
      .map((name) => `--- ${name}\n${logTail(readFileSync(join(logs, name), 'utf8'), lines)}`)
      .join('\n')
  }

  async close(): Promise<void> {
    await this.nodes.close()
    this.service.close()
    await this.api.close()
    await this.#network.close()
    await removeTree(this.folder)
  }
}
