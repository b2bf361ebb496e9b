import { VERSION } from '../../cluster/version.ts'
import { writeBundle } from '../../report/bundle.ts'
import type { Kubectl } from '../kubectl.ts'
import { Collector, type ReportRequest } from './collect.ts'
import { KubernetesRedaction } from './redaction.ts'

interface Reporting {
  readonly kubectl: Pick<Kubectl, 'get' | 'capture'>
  readonly name: string
  readonly nowMs: number
  readonly say: (line: string) => void
}

/**
 * Writes a support bundle, and changes nothing in the cluster. `objects/` has the manifest and the other Kubernetes objects, `logs/` the end of each
 * container's log, and `matriarchctl/` the output of `status`, `doctor`, `why` and `history`. Nothing reaches the disk before it is redacted.
 */
export async function report({ kubectl, name, nowMs, say }: Reporting, request: ReportRequest): Promise<void> {
  const { objects, texts, configMaps, gaps } = await new Collector(kubectl, name, request).collect()
  const redaction = new KubernetesRedaction()
  for (const map of configMaps) redaction.learnVariables(map)
  for (const object of [...objects.values()].flat()) redaction.collectSecrets(object)
  const files: (readonly [string, string])[] = [
    ...[...objects]
      .filter(([, some]) => some.length > 0)
      .map(([kind, some]) => {
        const redacted = some.map((one) => redaction.object(one))
        return [`objects/${kind}.json`, `${JSON.stringify(redacted, null, 2)}\n`] as const
      }),
    ...[...texts].map(([path, text]) => [path, redaction.text(text)] as const),
  ]
  const about = { cluster: name, author: `kubectl matriarch ${VERSION}`, nowMs }
  const lines = await writeBundle({ ...about, files, gaps: gaps.map((gap) => redaction.text(gap)) }, request.file)
  for (const line of lines) say(line)
}
