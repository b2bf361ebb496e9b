import { nameOf, type Pod } from '../kubernetes.ts'
import type { Settings } from '../settings.ts'

/**
 * Pods of another operator, or of earlier settings, may keep the leader lock in another DCS or kind of object. A new pod would then find no
 * leader, and become a second primary.
 * @returns why the cluster must not be touched
 */
export function whyPodsUseOtherDcs(pods: readonly Pod[], settings: Settings): string | null {
  for (const pod of pods) {
    const name = nameOf(pod)
    const variables = pod.spec?.containers?.[0]?.env ?? []
    const has = (variable: string): boolean => variables.some((one) => one.name === variable && Boolean(one.value))
    const [usesKubernetes, usesConfigMaps] = [has('DCS_ENABLE_KUBERNETES_API'), has('KUBERNETES_USE_CONFIGMAPS')]
    if (!usesKubernetes && has('ETCD_HOST'))
      return `pod ${name} keeps its lock in etcd: this operator needs Kubernetes as the DCS`
    if (usesKubernetes && usesConfigMaps !== settings.kubernetes_use_configmaps)
      return `the setting kubernetes_use_configmaps is ${!usesConfigMaps}: expected ${usesConfigMaps}, since pod ${name} keeps its lock in ${usesConfigMaps ? 'ConfigMaps' : 'Endpoints'}`
  }
  return null
}
