import { readFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import type { Budget } from '../ports/clock.ts'
import type { KubernetesApi } from './api.ts'
import { entriesOf } from './core/kinds/field.ts'
import type { Settings } from './core/settings.ts'

const MAJORS = '/usr/lib/matriarch-image/majors'

/**
 * Finds the major versions in `docker_image`. The operator can see them only if it runs that image itself.
 * @returns an empty list if they are not known
 */
export async function imageVersions(
  api: KubernetesApi,
  settings: Settings,
  namespace: string,
  budget: Budget,
): Promise<readonly string[]> {
  if (settings.docker_image_versions !== '') return entriesOf(settings.docker_image_versions)
  const majors = (await readFile(MAJORS, 'utf8').catch(() => '')).match(/\d+/g) ?? []
  if (majors.length === 0) return []
  // An operator that is limited to other namespaces may not read its own pod.
  const named = process.env['OPERATOR_IMAGE']
  const pod = named ? null : await api.get({ kind: 'Pod', namespace, name: hostname() }, budget)
  const own = pod?.object?.spec?.containers[0]?.image ?? named
  return own === settings.docker_image ? majors : []
}
