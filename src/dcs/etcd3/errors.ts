// Reads the errors of etcd's v3 JSON gateway, and classifies them: whether to retry, and whether the request may have been carried out.

import { isObject, type Json } from '../../cluster/text/json.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { firstDocument } from './wire.ts'

/** gRPC status codes, as far as etcd uses them. */
export const CODE = {
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unavailable: 14,
  unauthenticated: 16,
} as const

/** An error that the server itself reported. */
export interface ServerError {
  readonly code: number
  readonly message: string
}

export const ETCD_MESSAGES = {
  leaseNotFound: 'etcdserver: requested lease not found',
  authenticationFailed: 'etcdserver: authentication failed, invalid user ID or password',
  authenticationOff: 'etcdserver: authentication is not enabled',
  userNameEmpty: 'etcdserver: user name is empty',
  permissionDenied: 'etcdserver: permission denied',
  invalidToken: 'etcdserver: invalid auth token',
  authRevisionOld: 'etcdserver: revision of auth store is old',
  noSpace: 'etcdserver: mvcc: database space exceeded',
} as const

const PLAIN_TEXT_MAX = 200
const NO_GATEWAY = "etcd3 needs the JSON gateway: set enable-grpc-gateway: true in etcd's configuration file"

/** For these error texts the code is taken from this table, because etcd's releases and its gateway give them different codes. */
const CODE_OF_TEXT: Readonly<Record<string, number>> = {
  'context deadline exceeded': CODE.deadlineExceeded,
  [ETCD_MESSAGES.leaseNotFound]: CODE.notFound,
  [ETCD_MESSAGES.authenticationFailed]: CODE.invalidArgument,
  [ETCD_MESSAGES.authenticationOff]: CODE.failedPrecondition,
  [ETCD_MESSAGES.userNameEmpty]: CODE.invalidArgument,
  [ETCD_MESSAGES.permissionDenied]: CODE.permissionDenied,
  [ETCD_MESSAGES.invalidToken]: CODE.unauthenticated,
  [ETCD_MESSAGES.authRevisionOld]: CODE.invalidArgument,
}

const REAUTHENTICATE: readonly string[] = [
  ETCD_MESSAGES.userNameEmpty,
  ETCD_MESSAGES.permissionDenied,
  ETCD_MESSAGES.invalidToken,
  ETCD_MESSAGES.authRevisionOld,
]

export type EtcdErrorClass =
  /** This server cannot serve now, but another one may, as after a transport error. */
  | 'elsewhere'
  /** The same request may work after a pause. */
  | 'later'
  | 'needs-login'
  /** Nothing was done. */
  | 'refused'
  /** The error is unknown, so the request may or may not have been carried out. */
  | 'unclear'

export function classifyEtcdError(error: ServerError): EtcdErrorClass {
  if (needsToken(error)) return 'needs-login'
  // A full database has the code of "too many requests", but the error lasts until an operator disarms etcd's alarm.
  if (error.message.includes(ETCD_MESSAGES.noSpace)) return 'refused'
  switch (error.code) {
    case CODE.unavailable:
      return 'elsewhere'
    case CODE.deadlineExceeded:
    case CODE.resourceExhausted:
      return 'later'
    case CODE.failedPrecondition:
      return error.message === ETCD_MESSAGES.authenticationOff ? 'refused' : 'later'
    case CODE.invalidArgument:
    case CODE.notFound:
    case CODE.permissionDenied:
    case CODE.outOfRange:
    case CODE.unauthenticated:
      return 'refused'
    default:
      return 'unclear'
  }
}

export function needsToken(error: ServerError): boolean {
  return REAUTHENTICATE.some((text) => error.message.includes(text))
}

export function isLeaseNotFound(error: ServerError): boolean {
  return error.message.includes(ETCD_MESSAGES.leaseNotFound)
}

/** Reads the body of an answer whose status is 400 or more. If the body has no etcd error, the code follows from the HTTP status. */
export function readServerError(status: number, body: string): ServerError {
  const document = firstDocument(body)
  const error = document ? errorFrom(document) : null
  if (error) return error
  const text = inOneLine(body.trim(), PLAIN_TEXT_MAX)
  const message = `HTTP status ${status}${text === '' ? '' : `: ${text}`}`
  // A proxy or an overloaded gateway may answer with a status alone.
  if (status === 429) return { code: CODE.resourceExhausted, message }
  if (status === 502 || status === 503 || status === 504) {
    return { code: CODE.unavailable, message }
  }
  // The caller has read the server's version before, so the server is etcd, and only its gateway is missing.
  if (status === 404) return { code: CODE.unknown, message: `${message} (${NO_GATEWAY})` }
  return { code: CODE.unknown, message }
}

/**
 * The error in an answer or a message of a stream: `{"error","message","code"}` with fields that may be capitalised,
 * or an `error` object with `grpc_code` or `code`. @returns `null` where there is none
 */
export function errorFrom(document: Json | undefined): ServerError | null {
  if (!isObject(document)) return null
  const error = document['error'] ?? document['Error']
  const fields = isObject(error) ? error : document
  const text = fields['message'] ?? fields['Message'] ?? error
  const number = fields['grpc_code'] ?? fields['code'] ?? fields['Code']
  if (error === undefined && text === undefined && number === undefined) return null
  return serverError(typeof text === 'string' ? text : '', typeof number === 'number' ? number : CODE.unknown)
}

/**
 * Builds the error from its text, with the corrected code for a known text. This also reads the `cancel_reason` of a watch, such as `rpc error: code
 * = Unauthenticated desc = ...`.
 */
export function serverError(text: string, code: number = CODE.unknown): ServerError {
  const message = text.trim()
  // Only etcd's leader manages leases. This server has lost that role, so another one may be able to answer.
  if (message.includes('not a primary lessor')) return { code: CODE.unavailable, message }
  const known = Object.entries(CODE_OF_TEXT).find(([one]) => message === one || message.endsWith(`desc = ${one}`))
  return { code: known ? known[1] : code, message }
}
