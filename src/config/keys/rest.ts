import { oneOf, strictInteger, strings } from '../validation/check.ts'
import { address, listen } from '../validation/network.ts'
import { sectionWithVariables } from './key.ts'

const USER = { type: 'string' } as const
const FIXED_LIMIT = { type: 'integer', env: 'number or text' } as const

/** The keys for this member's REST server, and for the calls that the agent and `matriarchctl` make to other members. */
export const REST_KEYS = [
  ...sectionWithVariables('restapi', 'reload', {
    listen: [
      'Address and port of the REST server; `*` stands for all addresses.',
      { check: listen({}), mandatory: true },
    ],
    connect_address: ['Advertised address and port.', { defaultText: 'as `listen`', check: address, mandatory: true }],
    'authentication.username': ['Basic authentication user for write requests.', { mandatory: true }],
    'authentication.password': ['Their password.', { mandatory: true }],
    auth: ['Older spelling of both: `user:password`.', { type: 'string', env: null }],
    'routers.username': ['Restricted user for `matriarch router`.', { mandatory: true, env: null }],
    'routers.password': ['Its password.', { mandatory: true, env: null }],
    certfile: 'Server certificate file; enables HTTPS.',
    keyfile: ['File with the key of the certificate.', { defaultText: 'in `certfile`' }],
    keyfile_password: 'Password of the key.',
    cafile: 'CA file for client certificates.',
    ciphers: ['TLS ciphers, in OpenSSL format.', { defaultText: 'those of Node.js' }],
    verify_client: [
      'Requires client certificates: never, for write requests (`optional`), or always.',
      { default: 'none', check: oneOf(['none', 'optional', 'required']) },
    ],
    allowlist: [
      'Hosts, addresses and networks allowed to send write requests.',
      { defaultText: "any client with credentials; if none are configured, the members' hosts", check: strings },
    ],
    allowlist_include_members: ['The addresses of members are allowed besides.', { default: false }],
    http_extra_headers: ['Extra response headers.', { default: {} }],
    https_extra_headers: ['Extra response headers over TLS.', { default: {} }],
    // With Patroni's default of 5, the kernel drops connections of load balancers that arrive together, and their health checks time out.
    request_queue_size: ['Listen backlog.', { default: 512, change: 'agent', check: strictInteger(0, 4096) }],
    handshake_timeout: ['Accepted and without effect: a TLS handshake always has 10 s.', FIXED_LIMIT],
    request_timeout: ['Accepted and without effect: a request always has 10 s to arrive.', FIXED_LIMIT],
    server_tokens: [
      'What the header `Server` says.',
      { default: 'original', check: oneOf(['original', 'minimal', 'productonly'], { anyCase: true }) },
    ],
    thread_pool_size: [
      'Accepted and without effect: there are no threads.',
      { default: 5, change: 'agent', check: strictInteger(5) },
    ],
  }),
  ...sectionWithVariables('ctl', 'reload', {
    'authentication.username': [
      'User name to call other members with.',
      { defaultText: 'that of `restapi`', schema: USER },
    ],
    'authentication.password': ['Its password.', { defaultText: 'that of `restapi`', schema: USER }],
    auth: ['Older spelling of both: `user:password`.', { type: 'string', env: null }],
    insecure: ['The command-line tool does not verify certificates of members.', { default: false }],
    cacert: ['CA file for verifying members.', { defaultText: '`restapi.cafile`' }],
    certfile: 'File with the client certificate to call other members with.',
    keyfile: ['Private key file.', { defaultText: 'in `certfile`' }],
    keyfile_password: 'Password of the key.',
  }),
]
