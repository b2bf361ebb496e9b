import type { JsonObject } from '../../../cluster/text/json.ts'
import { listAt, mapAt } from '../fields.ts'
import type { Settings } from '../settings.ts'

/** Members and logical backups authenticate to a cloud with these additions to their service account, pods and containers. */
export interface CloudIdentity {
  readonly account: { readonly labels: JsonObject; readonly annotations: JsonObject; readonly rest: JsonObject }
  readonly podAnnotations: JsonObject
  readonly volumes: readonly JsonObject[]
  readonly mounts: readonly JsonObject[]
}

export function cloudIdentity(settings: Settings): CloudIdentity {
  const { irsa_role_arn: arn, kube_iam_role: role, additional_secret_mount: secretName } = settings
  const [definition] = settings.pod_service_account_definition
  const imagePullSecrets = listAt(definition, 'imagePullSecrets')
  const name = 'additional-secret'
  return {
    account: {
      labels: mapAt(definition, 'metadata', 'labels'),
      annotations: {
        ...mapAt(definition, 'metadata', 'annotations'),
        ...(arn === '' ? {} : { 'eks.amazonaws.com/role-arn': arn }),
      },
      rest: imagePullSecrets.length > 0 ? { imagePullSecrets } : {},
    },
    podAnnotations: role === '' ? {} : { 'iam.amazonaws.com/role': role },
    volumes: secretName === '' ? [] : [{ name, secret: { secretName } }],
    mounts: secretName === '' ? [] : [{ name, mountPath: settings.additional_secret_mount_path, readOnly: true }],
  }
}
