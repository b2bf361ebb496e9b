// Chooses the DCS from the container's environment variables, which have the names that Spilo uses, and builds that
// section of the agent's configuration.

import { type JsonObject, sectionOf } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import { addConditional, readEnvironment } from '../config/environment.ts'
import type { ImageFacts, Places } from './container.ts'
import type { Variables } from './variables.ts'

/** The first DCS in this list whose variables name an address is used. `raft` is built in. */
const STORES = ['zookeeper', 'exhibitor', 'consul', 'etcd3', 'etcd', 'raft'] as const
/** Only these keys select a DCS. `port` does not, because a Service named `etcd` gives all pods an `ETCD_PORT`. */
const ADDRESSES = ['host', 'hosts', 'url', 'srv', 'proxy', 'self_addr', 'partner_addrs']
const RAFT_PORT = 2380

const KUBERNETES = {
  scope_label: 'version',
  role_label: 'spilo-role',
  leader_label_value: 'master',
  standby_leader_label_value: 'master',
  labels: { application: 'spilo' },
  // The agent connects to the API servers directly. If its Role does not permit that, as the operator's does not, it
  // uses the `kubernetes` Service.
  bypass_api_service: true,
}

/** Builds the DCS section, such as `{etcd3: {hosts: [...]}}`. Without any DCS variable the member runs a single-node Raft. */
export function storeSection(variables: Variables, facts: ImageFacts, places: Places): JsonObject {
  const isInKubernetes = variables.text('KUBERNETES_SERVICE_HOST') !== null
  const isWanted = variables.text('DCS_ENABLE_KUBERNETES_API') !== null
  if (isInKubernetes && isWanted) return { kubernetes: kubernetes(variables, facts) }
  if (isWanted)
    variables.reportInvalid('DCS_ENABLE_KUBERNETES_API', 'to run in Kubernetes, which sets KUBERNETES_SERVICE_HOST')
  for (const name of STORES) {
    const section = readSection(name, variables)
    if (!ADDRESSES.some((key) => section[key] !== undefined)) continue
    return { [name]: name === 'raft' ? raft(section, facts, places) : section }
  }
  return { raft: raft({}, facts, places) }
}

/** `ETCD3_HOSTS` is read as the agent reads `PATRONI_ETCD3_HOSTS`. */
function readSection(name: string, variables: Variables): JsonObject {
  const prefix = `${name.toUpperCase()}_`
  const asAgentVariables = Object.entries(variables.beginningWith(prefix)).map(([key, value]) => [
    `PATRONI_${prefix}${key === 'DISCOVERY_DOMAIN' ? 'SRV' : key}`,
    value,
  ])
  const read = readEnvironment(Object.fromEntries(asAgentVariables))
  variables.problems.push(...read.warnings.map((warning) => warning.replace('PATRONI_', '')))
  return sectionOf(addConditional({ [name]: {}, ...read.document }, read.conditional), name)
}

function kubernetes(variables: Variables, facts: ImageFacts): JsonObject {
  const usesEndpoints = variables.text('KUBERNETES_USE_CONFIGMAPS') === null
  const endpoints = { use_endpoints: true, pod_ip: facts.address, ports: [{ port: 5432, name: 'postgresql' }] }
  const namespace = variables.text('POD_NAMESPACE') ?? 'default'
  return { ...KUBERNETES, namespace, ...(usesEndpoints ? endpoints : {}), ...readSection('kubernetes', variables) }
}

/**
 * Builds the `raft` section. All members may get the same `partner_addrs`, so a member may find itself in that list. It takes that entry as
 * `self_addr` in preference to its IP address, because a host name stays the same when the container gets another address.
 */
function raft(section: JsonObject, facts: ImageFacts, places: Places): JsonObject {
  const given = section['partner_addrs']
  const partners = Array.isArray(given) ? given.map(textForm) : []
  const ownEntry = partners.find((one) => [facts.hostName, facts.address].includes(one.replace(/:\d+$/, '')))
  const singleNodeAddress = `localhost:${RAFT_PORT}`
  const selfAddress = ownEntry ?? (partners.length === 0 ? singleNodeAddress : `${facts.address}:${RAFT_PORT}`)
  return { data_dir: `${places.root}/raft`, self_addr: selfAddress, partner_addrs: [], ...section }
}
