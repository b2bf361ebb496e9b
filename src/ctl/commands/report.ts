import { errorText } from '../../cluster/text/error-text.ts'
import { writeBundle } from '../../report/bundle.ts'
import { defineCommand, GROUP_OPTION, optional, text } from '../cli/command.ts'
import { clusterName, groupOrConfigured } from '../dcs/reading.ts'
import { CtlError } from '../errors.ts'
import { collect, REPORT_MS } from '../report/collect.ts'
import { redactedFiles } from '../report/files.ts'
import { withProgress } from '../term/progress.ts'

export default defineCommand({
  description:
    "Write a support bundle without secrets: status, why, doctor, versions, settings, and the last week of the members' journals. It names what it could not read, and changes nothing in the cluster.",
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    output: text('-o, --output', 'The .tar.gz file to create; default: CLUSTER-report-TIME.tar.gz', 'FILE'),
  },
  async run(session, args, { group, output }) {
    const { config, terminal, clock } = session
    const place = { cluster: clusterName(session, args.cluster), group: groupOrConfigured(session, group) }
    const nowMs = clock.wallMs()
    const collected = await withProgress(session, 'Collecting the report', REPORT_MS, () => collect(session, place))
    if (collected.gaps.length > 0) session.recordFailure()
    const about = { cluster: place.cluster, author: `matriarchctl ${session.version}` }
    const bundle = { ...about, nowMs, ...redactedFiles(collected, { ...about, config }) }
    const lines = await writeBundle(bundle, output ?? undefined).catch((error: unknown) => {
      throw new CtlError(`The report cannot be written: ${errorText(error)}. Name a new file with -o`)
    })
    terminal.write(`${lines.join('\n')}\n`)
  },
})
