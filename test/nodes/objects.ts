// The fields of Kubernetes objects that the lab uses.
import type { Metadata } from '../harness/pods/objects.ts'

export interface Condition {
  readonly type: string
  readonly status: string
  readonly reason?: string
  readonly message?: string
}

export interface Resource<Spec = object, Status = object> {
  readonly metadata: Metadata
  readonly spec: Spec
  readonly status?: Status & { readonly conditions?: readonly Condition[] }
}

export type Pod = Resource<
  { readonly nodeName?: string; readonly containers: readonly { readonly image: string }[] },
  { readonly podIP?: string; readonly phase?: string }
>
export type Service = Resource<{ readonly clusterIP?: string }>
export type Lease = Resource<{
  readonly holderIdentity?: string
  readonly renewTime?: string
  readonly leaseDurationSeconds?: number
}>
export type Postgresql = Resource<
  object,
  { readonly phase?: string; readonly currentPrimary?: string; readonly readyInstances?: number }
>

export interface Endpoints {
  readonly metadata: Metadata
  readonly subsets?: readonly { readonly addresses?: readonly { readonly ip: string }[] }[]
}

export const conditionOf = (object: Resource | undefined, type: string): Condition | undefined =>
  object?.status?.conditions?.find((one) => one.type === type)

export const holds = (object: Resource | undefined, type: string): boolean =>
  conditionOf(object, type)?.status === 'True'

export const addressesOf = (endpoints: Endpoints | undefined): readonly string[] =>
  (endpoints?.subsets ?? []).flatMap(({ addresses = [] }) => addresses.map(({ ip }) => ip))
