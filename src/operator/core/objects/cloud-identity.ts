import type { Texts, Volume, VolumeMount } from '../kinds/parts.ts'
import type { Kinds } from '../kubernetes.ts'
import type { Settings } from '../settings.ts'

/** Members and logical backups authenticate to a cloud with these additions to their service account, pods and containers. */
export interface CloudIdentity {
  readonly account: { readonly labels: Texts; readonly annotations: Texts; readonly rest: Kinds['ServiceAccount'] }
  readonly podAnnotations: Texts
  readonly volumes: readonly Volume[]
  readonly mounts: readonly VolumeMount[]
}

export function cloudIdentity(settings: Settings): CloudIdentity {
  const { irsa_role_arn: arn, kube_iam_role: role, additional_secret_mount: secretName } = settings
  const [definition] = settings.pod_service_account_definition
  const imagePullSecrets = definition?.imagePullSecrets ?? []
  const name = 'additional-secret'
  return {
    account: {
      labels: definition?.metadata?.labels ?? {},
      annotations: {
        ...definition?.metadata?.annotations,
        ...(arn === '' ? {} : { 'eks.amazonaws.com/role-arn': arn }),
      },
      rest: imagePullSecrets.length > 0 ? { imagePullSecrets } : {},
    },
    podAnnotations: role === '' ? {} : { 'iam.amazonaws.com/role': role },
    volumes: secretName === '' ? [] : [{ name, secret: { secretName } }],
    mounts: secretName === '' ? [] : [{ name, mountPath: settings.additional_secret_mount_path, readOnly: true }],
  }
}
