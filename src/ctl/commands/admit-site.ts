import { parseHost } from '../../system/host-files.ts'
import { defineCommand, flag, variadic } from '../cli/command.ts'
import { clusterName, readGroup, requireConfig, storeConfig } from '../dcs/reading.ts'
import { isSameValue } from '../edit-config/config-edit.ts'
import { CtlError, UsageError } from '../errors.ts'
import { planAdmission } from '../hosts/admission-plan.ts'

export default defineCommand({
  description:
    'Let the servers of the other site replicate from this cluster, which matriarch init has made. Name all of them. It changes their ' +
    'pg_hba rules and partner_site, adds the replication slot other_site, and updates standby_cluster.host if this cluster follows them. Nothing restarts.',
  arguments: { words: variadic('NAME=ADDRESS') },
  options: {
    replace: flag('--replace', 'Admit these servers although the slot serves a site that has none of them'),
    check: flag('--check', 'Only check, and change nothing'),
  },
  async run(session, { words }, { replace, check }) {
    if (words.length === 0) throw new UsageError("Missing argument 'NAME=ADDRESS'.")
    const hosts = words.map((word) => {
      const host = parseHost(word)
      if (typeof host === 'string') throw new UsageError(`Invalid host '${word}': expected ${host}.`)
      return host
    })
    const cluster = clusterName(session, null)
    const group = await readGroup(session, cluster)
    const { document: dynamic, version } = requireConfig(group)
    const members = group.view.members.map(({ name }) => name)
    const plan = planAdmission({ file: session.config.document, dynamic, members }, hosts, replace)
    if (typeof plan === 'string') throw new CtlError(`Nothing was changed: ${plan}`)
    if (check) return
    if (isSameValue(plan.dynamic, dynamic)) return session.terminal.write('Not changed\n')
    await storeConfig(session, { cluster, group: null }, plan.dynamic, version)
    for (const note of plan.notes) session.terminal.write(`${note}\n`)
  },
})
