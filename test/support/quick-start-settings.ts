import { memberFile } from '../../src/agent/init/member-file.ts'
import type { JsonObject } from '../../src/cluster/text/json.ts'
import type { ConfigDocument } from '../harness/member.ts'

/** The dynamic configuration that `matriarch init` writes for three hosts without options, less its access rules, which need TLS. */
export function quickStartSettings(parameters: ConfigDocument = {}): ConfigDocument {
  const host = { name: 'n1', address: '127.0.0.1' }
  const passwords = { rest: '', router: '', raft: '', superuser: '', replication: '', rewind: '' }
  const paths = { configDir: '', binDir: '', dataDir: '' }
  const cluster = {
    cluster: 'any',
    hosts: [host, host, host],
    reporting: [],
    witnesses: [],
    clients: [],
    passwords,
    ...paths,
  }
  const file = memberFile({ ...cluster, replication: 'quorum', hasDefaultMode: true, fastFailover: null }, host, true)
  const { dcs } = file['bootstrap'] as { dcs: { postgresql: { pg_hba: string[]; parameters: JsonObject } } }
  const { pg_hba: _, ...postgresql } = dcs.postgresql
  // The members share one machine's memory.
  return {
    ...dcs,
    postgresql: { ...postgresql, size_memory: false, parameters: { ...postgresql.parameters, ...parameters } },
  }
}
