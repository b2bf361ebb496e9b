/* The rows of the settings table (key.ts) for each kind of DCS. */
import {
  boolean,
  dictionary,
  either,
  integer,
  list,
  mapping,
  oneOf,
  port,
  real,
  strictInteger,
  string,
  strings,
} from '../validation/check.ts'
import { address, listen, partner, podIp, reachable, reachableHosts } from '../validation/network.ts'
import { section, sectionWithVariables } from './key.ts'

const positive = real((value) => value > 0)
const namedPort = mapping({ name: { check: string, mandatory: true }, port: { check: port, mandatory: true } })

/** The sections `etcd3` and `etcd` have the same keys. */
const etcd = (name: string, serviceName: string) =>
  section(name, 'agent', {
    host: [
      `Address and port of one member of ${serviceName}; the others are learned from it.`,
      { check: reachable(2379) },
    ],
    hosts: ['Several of them, as a list or separated by commas.', { check: reachableHosts(2379) }],
    url: 'One of them as a URL.',
    proxy: 'URL of a proxy before it; members are not looked up.',
    srv: 'Domain whose SRV records name the members.',
    discovery_srv: ['Another spelling of `srv`.', { type: 'string' }],
    srv_domain: ['Another spelling of `srv`.', { type: 'string' }],
    srv_suffix: 'Follows the service in the names of the SRV records.',
    protocol: ['`http` or `https`.', { default: 'http' }],
    port: ['Port of hosts without one.', { default: 2379, schema: { type: 'integer' } }],
    use_proxies: ['`hosts` are proxies: members are not looked up.', { default: false, type: 'boolean' }],
    username: ['User name in etcd.', { change: 'reload' }],
    password: ['Its password.', { change: 'reload' }],
    cacert: 'CA file for verifying etcd.',
    cert: 'Client certificate file.',
    key: ['Private key file.', { defaultText: 'in `cert`' }],
  })

/** The sections of the DCS backends. Only one is used, the first in alphabetical order. */
export const STORE_KEYS = [
  ...etcd('etcd3', 'etcd (its API of version 3)'),
  ...etcd('etcd', 'etcd (its API of version 2)'),
  ...sectionWithVariables('raft', 'agent', {
    self_addr: ['Advertised Raft address and port.', { check: address, mandatory: true }],
    bind_addr: [
      'Address and port to listen on.',
      { defaultText: 'all interfaces with a password or TLS, otherwise `self_addr`', check: listen({}) },
    ],
    partner_addrs: [
      'Addresses and ports of the other members.',
      { check: list(partner, 'an array', true), mandatory: true },
    ],
    witness: ['This host only votes, and runs no PostgreSQL.', { default: false, env: null }],
    voter: [
      'With `false` this member gets the Raft log, but no vote. Leave it out of the `partner_addrs` of the others.',
      { default: true, env: null },
    ],
    data_dir: ['Directory of the Raft log.', { defaultText: 'the working directory' }],
    password: 'Shared secret for authentication and encryption.',
    cacert: 'Dedicated CA file of the Raft group; enables mutual TLS.',
    cert: 'File with the certificate of this member.',
    key: ['Private key file.', { defaultText: 'in `cert`' }],
    min_timeout: ['Validated and ignored: Raft timing is fixed.', { default: 0.4, check: positive }],
    max_timeout: ['Validated and ignored.', { default: 1.4, check: positive }],
    connection_timeout: ['Validated and ignored.', { default: 3.5, check: positive }],
    append_entries_period: ['Validated and ignored.', { default: 0.1, check: positive }],
    connection_retry_time: ['Validated and ignored.', { default: 5, check: real((value) => value >= 0) }],
    leader_fallback_timeout: ['Validated and ignored.', { default: 30, check: positive }],
  }),
  ...section('consul', 'reload', {
    host: [
      'Address and port; several are separated by commas.',
      { default: '127.0.0.1:8500', check: reachableHosts(8500) },
    ],
    port: ['Port, where `host` has none.', { check: port }],
    url: 'Scheme, address and port as a URL.',
    scheme: ['`http` or `https`.', { default: 'http' }],
    token: 'ACL token.',
    verify: ['Whether the certificate is verified.', { check: boolean }],
    cacert: 'CA file.',
    cert: 'Client certificate file.',
    key: 'Private key file.',
    dc: 'Data center.',
    consistency: ['Read consistency mode.', { default: 'default', check: oneOf(['default', 'consistent', 'stale']) }],
    checks: ['Health checks that the session depends on.', { default: [], change: 'agent' }],
    register_service: ['Members are registered as a service.', { default: false }],
    service_tags: ['Tags of that service.', { default: [] }],
    service_check_interval: ['How often its health is checked.', { default: '5s' }],
    service_check_tls_server_name: 'Name that the check expects in the certificate.',
  }),
  ...section('zookeeper', 'agent', {
    hosts: ['Addresses and ports, as a list or separated by commas.', { check: reachableHosts(2181), mandatory: true }],
    use_ssl: ['Whether TLS is used.', { default: false }],
    cacert: 'CA file.',
    cert: 'Client certificate file.',
    key: 'Private key file.',
    key_password: 'Password of the key.',
    verify: ['Whether the certificate is verified.', { default: true }],
    set_acls: ['ACLs of new nodes: principal to a list of permissions.', { check: dictionary }],
    auth_data: [
      'Credentials, scheme to credential. `digest_file` names a file that holds `digest`.',
      { check: dictionary },
    ],
  }),
  ...section('exhibitor', 'agent', {
    hosts: ['Where to ask for the ZooKeeper ensemble.', { check: strings, mandatory: true }],
    port: ['Port of Exhibitor.', { check: port, mandatory: true }],
    poll_interval: ['Poll interval, in seconds.', { default: 300, check: strictInteger(1) }],
  }),
  ...section('kubernetes', 'agent', {
    labels: ['Labels by which the pods of the cluster are found.', { check: dictionary, mandatory: true }],
    namespace: ['Namespace of the pods.', { default: 'default' }],
    scope_label: ['Label with the name of the cluster.', { default: 'cluster-name' }],
    role_label: ['Label with the role.', { default: 'role' }],
    leader_label_value: ['Its value on the primary.', { default: 'primary' }],
    follower_label_value: ['Its value on replicas.', { default: 'replica' }],
    standby_leader_label_value: ['Its value on a standby leader.', { default: 'primary' }],
    tmp_role_label: 'A second label with the role, for the time of a change.',
    bootstrap_labels: ['Pod labels during bootstrap.', { check: dictionary }],
    use_endpoints: ['The lock is on Endpoints rather than on ConfigMaps.', { default: false }],
    pod_ip: ['Address of this pod.', { check: podIp }],
    ports: ['Ports of the endpoint.', { defaultText: 'one, 5432', check: list(namedPort) }],
    bypass_api_service: ['The API servers are asked directly.', { default: false }],
    cacert: ['CA file of the API server.', { defaultText: 'that of the service account' }],
    retriable_http_codes: [
      'HTTP codes to retry, besides 500, 503 and 504.',
      { schema: { type: ['integer', 'array', 'string'] }, check: either(integer, list(integer)) },
    ],
    context: [
      'Context of `kubectl`, outside of a cluster. Default: the current one, else `kind-kind`.',
      { type: 'string' },
    ],
  }),
]
