import { section } from './key.ts'

const USER = { type: 'string' } as const

/** The REST server of this member, and how this member and the command-line tool call those of others. */
export const REST_KEYS = [
  ...section('restapi', 'reload', {
    listen: 'Address and port of the REST server; `*` stands for all addresses.',
    connect_address: ['Advertised address and port.', { otherwise: 'as `listen`' }],
    'authentication.username': 'Basic authentication user for write requests.',
    'authentication.password': 'Their password.',
    auth: ['Older spelling of both: `user:password`.', { type: 'string' }],
    'routers.username': 'Restricted user for `matriarch router`.',
    'routers.password': 'Its password.',
    certfile: 'Server certificate file; enables HTTPS.',
    keyfile: ['File with the key of the certificate.', { otherwise: 'in `certfile`' }],
    keyfile_password: 'Password of the key.',
    cafile: 'CA file for client certificates.',
    ciphers: ['TLS ciphers, in OpenSSL format.', { otherwise: 'those of Node.js' }],
    verify_client: [
      'Requires client certificates: never, for write requests (`optional`), or always.',
      { default: 'none' },
    ],
    allowlist: ['Hosts, addresses and networks allowed to send write requests.', { otherwise: 'any client' }],
    allowlist_include_members: ['The addresses of members are allowed besides.', { default: false }],
    http_extra_headers: ['Extra response headers.', { default: {} }],
    https_extra_headers: ['Extra response headers over TLS.', { default: {} }],
    request_queue_size: ['Listen backlog.', { default: 512, change: 'agent' }],
    server_tokens: ['What the header `Server` says.', { default: 'original' }],
    thread_pool_size: ['Accepted and without effect: there are no threads.', { default: 5, change: 'agent' }],
  }),
  ...section('ctl', 'reload', {
    'authentication.username': [
      'User name to call other members with.',
      { otherwise: 'that of `restapi`', schema: USER },
    ],
    'authentication.password': ['Its password.', { otherwise: 'that of `restapi`', schema: USER }],
    auth: ['Older spelling of both: `user:password`.', { type: 'string' }],
    insecure: ['The command-line tool does not verify certificates of members.', { default: false }],
    cacert: ['CA file for verifying members.', { otherwise: '`restapi.cafile`' }],
    certfile: 'File with the client certificate to call other members with.',
    keyfile: ['Private key file.', { otherwise: 'in `certfile`' }],
    keyfile_password: 'Password of the key.',
  }),
]
