import type { JsonObject } from '../../../cluster/text/json.ts'
import { listAt, textAt } from '../fields.ts'
import type { Settings } from '../settings.ts'

/**
 * Pods of another operator, or of earlier settings, may keep the leader lock in another DCS or kind of object. A new pod would then find no
 * leader, and become a second primary.
 * @returns why the cluster must not be touched
 */
export function whyPodsUseOtherDcs(pods: readonly JsonObject[], settings: Settings): string | null {
  for (const pod of pods) {
    const name = textAt(pod, 'metadata', 'name')
    const variables = listAt(listAt(pod, 'spec', 'containers')[0], 'env')
    const has = (variable: string): boolean =>
      variables.some((one) => textAt(one, 'name') === variable && textAt(one, 'value') !== '')
    const [usesKubernetes, usesConfigMaps] = [has('DCS_ENABLE_KUBERNETES_API'), has('KUBERNETES_USE_CONFIGMAPS')]
    if (!usesKubernetes && has('ETCD_HOST'))
      return `pod ${name} keeps its lock in etcd: this operator needs Kubernetes as the DCS`
    if (usesKubernetes && usesConfigMaps !== settings.kubernetes_use_configmaps)
      return `the setting kubernetes_use_configmaps is ${!usesConfigMaps}: expected ${usesConfigMaps}, since pod ${name} keeps its lock in ${usesConfigMaps ? 'ConfigMaps' : 'Endpoints'}`
  }
  return null
}
