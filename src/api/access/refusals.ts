/* The answers with which a REST API without any protection refuses a caller. Each gives the line that would admit it. */
import { type ApiResponse, text } from '../response.ts'

export function strangerRefusal(address: string): ApiResponse {
  const line = `restapi: {allowlist: ["${address}", 127.0.0.1], allowlist_include_members: true}`
  return text(
    403,
    `Access is denied: ${address} is no member's host. Set restapi.authentication on all members, or: ${line}`,
  )
}

/** @param what the part of the request that is refused */
export function programRefusal(what: string, address: string): ApiResponse {
  const line = `restapi: {allowlist: ["${address}"], allowlist_include_members: true}`
  return text(
    403,
    `Access is denied: ${what} could run a command, and this REST API has no password. Send the request from this member's own host, as root or as the agent's user, or use matriarchctl edit-config. Or set restapi.authentication on all members, or: ${line}`,
  )
}
