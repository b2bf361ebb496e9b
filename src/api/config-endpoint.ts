import type { JsonObject } from '../cluster/json.ts'
import { MINIMUM_GUARDED_TIMING, MINIMUM_STALL_TIMEOUT, parseStallTimeout } from '../cluster/settings.ts'
import type { Version } from '../cluster/stored.ts'
import { shortForm } from '../cluster/values.ts'
import type { ClusterView } from '../cluster/view.ts'
import { readDynamic } from '../config/dynamic.ts'
import { mergePatch, sameDocument } from '../config/merge.ts'
import { parseBody } from './body.ts'
import { type Call, freshView, type Handler, within } from './call.ts'
import type { ApiRequest } from './request.ts'
import { type ApiResponse, errorPage, json, storeUnavailable, text } from './response.ts'

/** `GET /config`: the stored object, verbatim. */
export const readConfig: Handler = async (_request, call) => {
  const view = call.status.view ?? (await freshView(call))
  if (!view) return storeUnavailable()
  return view.config?.valid ? json(200, view.config.document) : errorPage(502)
}

/** `PATCH /config`: merges and writes under compare-and-set (spec rest-api.md 9.1). */
export const patchConfig: Handler = (request, call) =>
  withObject(request, call, async (patch) => {
    const view = await freshView(call)
    if (!view) return storeUnavailable()
    const current = configInForce(view, call)
    if (!current) return errorPage(503)
    const { document, version } = current
    const merged = mergePatch(document, patch)
    if (merged !== document) {
      const written = await within(call, writeLimitMs(call), (budget) =>
        call.control.dcs.writeConfig(merged, version, budget),
      )
      if (written.kind === 'refused') return errorPage(409)
      if (written.kind === 'unknown') return storeUnavailable()
      warnOfUnusable(merged, call)
    }
    call.control.wake()
    return json(200, merged)
  })

/**
 * Where the key is gone, as after a move to another store, this member goes on with the last configuration that it knew: the patch
 * is one of that. A pause could not be ended otherwise.
 */
function configInForce(
  { config }: ClusterView,
  { status }: Call,
): { readonly document: JsonObject; readonly version: Version | null } | null {
  if (config) return config.valid ? config : null
  return Object.keys(status.dynamicConfig).length > 0 ? { document: status.dynamicConfig, version: null } : null
}

/** `PUT /config`: replaces the whole document, whatever is there (spec rest-api.md 9.2). */
export const replaceConfig: Handler = (request, call) =>
  withObject(request, call, async (document) => {
    const view = await freshView(call)
    if (!view) return storeUnavailable()
    if (!view.config?.valid || !sameDocument(view.config.document, document)) {
      const written = await within(call, writeLimitMs(call), (budget) =>
        call.control.dcs.writeConfig(document, null, budget),
      )
      if (written.kind !== 'done') return errorPage(502)
      warnOfUnusable(document, call)
    }
    call.control.wake()
    return json(200, document)
  })

/** It is stored all the same: the members of a mixed cluster must take the same documents (spec rest-api.md 21.18). */
function warnOfUnusable(document: JsonObject, call: Call): void {
  for (const { path, message } of readDynamic(document, MINIMUM_GUARDED_TIMING).findings)
    call.log.warning(
      `In the configuration that was stored: ${path.length === 0 ? '' : `${path.join('.')}: `}${message}`,
    )
}

/** Patroni has no such key, so no client relies on a bad value being stored. */
function refuseStallTimeout({ primary_stall_timeout: value = null }: JsonObject): ApiResponse | null {
  if (value === null || parseStallTimeout(value) !== undefined) return null
  const expected = `a whole number of seconds, at least ${MINIMUM_STALL_TIMEOUT}, or 0 to only report stalls`
  return text(400, `primary_stall_timeout: ${shortForm(value)} is not usable; expected: ${expected}`)
}

function writeLimitMs(call: Call): number {
  return call.status.settings.retryTimeoutMs
}

async function withObject(
  request: ApiRequest,
  call: Call,
  answer: (object: JsonObject) => Promise<ApiResponse>,
): Promise<ApiResponse> {
  const body = parseBody(request.body, 'required')
  if (body.kind === 'object') return refuseStallTimeout(body.object) ?? answer(body.object)
  call.log.info(`Bad request: ${body.because}`)
  return errorPage(body.status)
}
