import { defineCommand, GROUP_OPTION, optional } from '../cli/command.ts'
import { clusterName, groupOrConfigured, readSnapshot } from '../dcs/reading.ts'
import { yamlText } from '../table/format.ts'

/** `matriarchctl show-config` prints the dynamic configuration as YAML. */
export default defineCommand({
  description: 'Show the dynamic configuration of a cluster in the DCS.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: { group: GROUP_OPTION },
  async run(session, args, options) {
    const group = groupOrConfigured(session, options.group)
    const { groups } = await readSnapshot(session, clusterName(session, args.cluster), group)
    const { config } = groups[0].view
    if (config) session.terminal.write(`${await yamlText(config.document)}\n`)
  },
})
