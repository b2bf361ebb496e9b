import type { Version } from '../../cluster/keys/stored.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import { keysThatMayRunPrograms, shownConfig, whyHiddenIsRefused } from '../../cluster/settings/harmless.ts'
import { invalidSettings } from '../../cluster/settings/setting-table.ts'
import { MINIMUM_GUARDED_TIMING } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { shortForm } from '../../cluster/text/values.ts'
import { at } from '../../config/document-path.ts'
import { readDynamic } from '../../config/dynamic.ts'
import { sameDocument } from '../../config/merge.ts'
import { patchedConfig, replacedConfig } from '../../config/stored-state.ts'
import type { ConfigOutcome, Dcs } from '../../ports/dcs.ts'
import { programRefusal } from '../access/members.ts'
import { withBody } from '../body.ts'
import { type Call, freshView, type Handler, withRequestBudget } from '../call.ts'
import { type ApiResponse, errorPage, json, storeUnavailable, text } from '../response.ts'

/** `GET /config` returns the stored object, verbatim for a caller that may change it. */
export const readConfig: Handler = async (_request, call) => {
  const view = call.status.view ?? (await freshView(call))
  if (!view) return storeUnavailable()
  if (!view.config?.valid) return errorPage(502)
  const { document } = view.config
  return json(200, (await call.caller.mayWrite()) ? document : shownConfig(document))
}

/** `PATCH /config` merges the patch and writes the result with compare-and-set (spec rest-api.md 9.1). */
export const patchConfig = withBody('required', async (patch, call) => {
  const view = await freshView(call)
  if (!view) return storeUnavailable()
  const current = configInForce(view, call)
  if (!current) return errorPage(503)
  const { document, version } = current
  const merged = patchedConfig(document, patch)
  if (!sameDocument(merged, document)) {
    const invalid = await refuseChange(document, merged, call)
    if (invalid) return invalid
    const written = await write(merged, version, call)
    // A final refusal would happen again, as for a value that is too large. Any other means that another client has changed the key meanwhile.
    if (written.kind === 'refused') return written.isFinal ? rejectedByDcs(written) : errorPage(409)
    if (written.kind === 'unknown') return storeUnavailable()
    warnOfUnusable(merged, call)
  }
  call.control.wake()
  return json(200, merged)
})

/**
 * If the `config` key is gone, as after a move to another DCS, this member goes on with the last configuration that it knew, so the patch applies
 * to that configuration. Otherwise a pause could not be ended.
 */
function configInForce(
  { config }: ClusterView,
  { status }: Call,
): { readonly document: JsonObject; readonly version: Version | null } | null {
  if (config) return config.valid ? config : null
  return Object.keys(status.dynamicConfig).length > 0 ? { document: status.dynamicConfig, version: null } : null
}

/** A client of `PUT /config` expects no conflict, so the agent repeats a write that another writer has overtaken. */
const PUT_ATTEMPTS = 3

/** `PUT /config` replaces all settings, and keeps the programs' state by compare-and-set (spec rest-api.md 9.2). */
export const replaceConfig = withBody('required', async (proposed, call) => {
  for (let attempt = 0; attempt < PUT_ATTEMPTS; attempt++) {
    const view = await freshView(call)
    if (!view) return storeUnavailable()
    const current = configInForce(view, call)
    const document = current ? replacedConfig(current.document, proposed) : proposed
    if (!view.config?.valid || !sameDocument(view.config.document, document)) {
      const invalid = await refuseChange(current?.document ?? {}, document, call)
      if (invalid) return invalid
      const written = await write(document, current?.version ?? null, call)
      if (written.kind === 'unknown') break
      if (written.kind === 'refused' && written.isFinal) return rejectedByDcs(written)
      if (written.kind === 'refused') continue
      warnOfUnusable(document, call)
    }
    call.control.wake()
    return json(200, document)
  }
  return errorPage(502)
})

/**
 * An unusable value is only logged and still stored, because the members of a cluster that mixes Patroni and Matriarch must accept the same
 * documents (spec rest-api.md 21.18).
 */
function warnOfUnusable(document: JsonObject, call: Call): void {
  for (const { path, message } of readDynamic(document, MINIMUM_GUARDED_TIMING).findings)
    call.log.warning(
      `In the configuration that was stored: ${path.length === 0 ? '' : `${path.join('.')}: `}${message}`,
    )
}

async function refuseChange(before: JsonObject, after: JsonObject, { caller }: Call): Promise<ApiResponse | null> {
  const hidden = whyHiddenIsRefused(before, after)
  if (hidden !== null) return text(400, hidden)
  const risky = keysThatMayRunPrograms(before, after)
  if (risky.length > 0 && !(await caller.mayRunPrograms()))
    return programRefusal(`the change of ${risky.join(', ')}`, caller.address)
  return refuseInvalid(before, after)
}

/**
 * Refuses invalid values of Matriarch's own keys. Patroni has none of these, so none of its clients relies on a bad value being stored. A
 * value that is stored already blocks no other change, such as a pause.
 */
function refuseInvalid(before: JsonObject, after: JsonObject): ApiResponse | null {
  const added = invalidSettings(after)
    .filter(({ path, value, rule }) => rule.isOurs && !sameDocument({ value }, { value: at(before, path) ?? null }))
    .map(({ path, value, rule }) => `${path.join('.')}: ${shortForm(value)} is not usable; expected: ${rule.expected}`)
  return added.length === 0 ? null : text(400, added.join('\n'))
}

/** etcd and Kubernetes show only in their error text that they have rejected a write for its size. */
const TOO_LARGE = /too (large|long|big)|larger than/i

function rejectedByDcs({ reason, isTooLarge }: Extract<ConfigOutcome, { readonly kind: 'refused' }>): ApiResponse {
  return text(isTooLarge || TOO_LARGE.test(reason) ? 413 : 502, `The DCS rejected the configuration: ${reason}`)
}

function write(document: JsonObject, version: Version | null, call: Call): ReturnType<Dcs['writeConfig']> {
  const { control, status } = call
  return withRequestBudget(call, status.settings.retryTimeoutMs, (budget) =>
    control.dcs.writeConfig(document, version, budget),
  )
}
