// The parts of Kubernetes' objects, some of which a manifest passes on as they are.

import type * as core from 'kubernetes-types/core/v1.js'
import type * as meta from 'kubernetes-types/meta/v1.js'
import type { Json } from '../../../cluster/text/json.ts'

/** Makes a type read-only at every depth, also where all its fields are optional. An interface also becomes a `JsonObject` that way. */
export type Frozen<T> = [Json] extends [T] ? T : FrozenPart<T>
type FrozenPart<T> = T extends string | number | boolean | ReadonlyMap<unknown, unknown>
  ? T
  : string extends keyof T
    ? Readonly<T>
    : { readonly [K in keyof T]: Frozen<T[K]> }
export type Texts = Readonly<Record<string, string>>

export type Metadata = Frozen<meta.ObjectMeta>
export type ListMetadata = Frozen<meta.ListMeta>
export type LabelSelector = Frozen<meta.LabelSelector>
export type PodTemplate = Frozen<core.PodTemplateSpec>
export type PodSpec = Frozen<core.PodSpec>
export type Container = Frozen<core.Container>
export type ContainerStatus = Frozen<core.ContainerStatus>
export type EnvVar = Frozen<core.EnvVar>
export type EnvFromSource = Frozen<core.EnvFromSource>
export type Volume = Frozen<core.Volume>
export type VolumeMount = Frozen<core.VolumeMount>
export type Resources = Frozen<core.ResourceRequirements>
export type Probe = Frozen<core.Probe>
export type Toleration = Frozen<core.Toleration>
export type NodeAffinity = Frozen<core.NodeAffinity>
export type TopologySpreadConstraint = Frozen<core.TopologySpreadConstraint>
