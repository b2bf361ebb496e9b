/** The fields of Kubernetes objects that the lab uses. The API server has already validated them. */

export interface Metadata {
  readonly name: string
  readonly namespace: string
  readonly uid: string
  readonly labels?: Readonly<Record<string, string>>
  readonly annotations?: Readonly<Record<string, string>>
  /** The pod was deleted. It disappears when its node confirms that. */
  readonly deletionTimestamp?: string
  readonly deletionGracePeriodSeconds?: number
}

interface Reference {
  readonly name: string
  readonly optional?: boolean
}

export interface Environment {
  readonly name: string
  readonly value?: string
  readonly valueFrom?: {
    readonly fieldRef?: { readonly fieldPath: string }
    readonly secretKeyRef?: Reference & { readonly key: string }
    readonly configMapKeyRef?: Reference & { readonly key: string }
  }
}

/** What a volume, or one of the parts of a projected one, takes its files from. */
export interface VolumeSource {
  readonly secret?: {
    readonly secretName?: string
    readonly name?: string
    readonly optional?: boolean
    readonly defaultMode?: number
    readonly items?: readonly { readonly key: string; readonly path: string }[]
  }
  readonly configMap?: Reference
  readonly serviceAccountToken?: { readonly path: string; readonly expirationSeconds?: number }
  readonly downwardAPI?: {
    readonly items?: readonly { readonly path: string; readonly fieldRef: { readonly fieldPath: string } }[]
  }
}

export interface Volume extends VolumeSource {
  readonly name: string
  readonly projected?: { readonly sources: readonly VolumeSource[] }
  readonly persistentVolumeClaim?: { readonly claimName: string }
  readonly emptyDir?: object
}

export interface Probe {
  readonly httpGet?: { readonly path?: string; readonly port: number | string; readonly scheme?: string }
  readonly tcpSocket?: { readonly port: number | string }
  readonly exec?: { readonly command: readonly string[] }
  readonly initialDelaySeconds?: number
  readonly periodSeconds?: number
  readonly timeoutSeconds?: number
  readonly failureThreshold?: number
}

export interface ContainerSpec {
  readonly terminationMessagePolicy?: string
  readonly name: string
  readonly image: string
  readonly command?: readonly string[]
  readonly args?: readonly string[]
  readonly env?: readonly Environment[]
  readonly envFrom?: readonly {
    readonly prefix?: string
    readonly secretRef?: Reference
    readonly configMapRef?: Reference
  }[]
  readonly ports?: readonly { readonly containerPort: number; readonly name?: string }[]
  readonly volumeMounts?: readonly { readonly name: string; readonly mountPath: string; readonly subPath?: string }[]
  readonly readinessProbe?: Probe
  readonly livenessProbe?: Probe
  readonly lifecycle?: { readonly preStop?: { readonly exec?: { readonly command: readonly string[] } } }
  readonly securityContext?: {
    readonly runAsUser?: number
    readonly runAsGroup?: number
    readonly readOnlyRootFilesystem?: boolean
  }
}

export interface PodObject {
  readonly metadata: Metadata
  readonly spec: {
    readonly nodeName?: string
    readonly serviceAccountName?: string
    readonly hostname?: string
    readonly restartPolicy?: string
    readonly enableServiceLinks?: boolean
    readonly containers: readonly ContainerSpec[]
    readonly volumes?: readonly Volume[]
    readonly securityContext?: {
      readonly runAsNonRoot?: boolean
      readonly runAsUser?: number
      readonly runAsGroup?: number
      readonly fsGroup?: number
    }
  }
  readonly status?: { readonly conditions?: readonly { readonly type: string; readonly status: string }[] }
}

export interface List<T> {
  readonly items: readonly T[]
}

export function pathOf(kind: string, { namespace, name }: Pick<Metadata, 'namespace' | 'name'>): string {
  return `/api/v1/namespaces/${namespace}/${kind}/${name}`
}
