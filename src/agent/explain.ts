import type { JsonObject } from '../cluster/text/json.ts'
import { loadCache } from '../config/cache.ts'
import { loadConfiguration } from '../config/configuration.ts'
import { effectiveConfig } from '../config/effective.ts'
import { readEnvironment } from '../config/environment.ts'
import { bootstrapDifferences, type ExplainedSetting, explainSettings } from '../config/explain.ts'
import { printProblem } from '../config/local.ts'
import type { Config } from '../config/types.ts'
import { selectStore } from '../dcs/select.ts'
import { COMMAND_DEPS, clientIdentity, readAndClose } from './dcs-client.ts'
import { minimumTimingOf } from './guard.ts'
import { hostFacts, localOnlyConfig, printProblems } from './settings-source.ts'

const STORE_MS = 5000

/** Runs `matriarch config explain FILE`, which prints each setting in force and where it comes from. Returns the exit code. */
export async function explain(path: string | null): Promise<number> {
  const loaded = await loadConfiguration({ path, env: readEnvironment(process.env) })
  if (loaded.kind === 'broken') return printProblems(loaded.problems)
  const { local } = loaded
  const localOnly = localOnlyConfig(local)
  if (localOnly.kind === 'broken') return printProblems(localOnly.problems)
  const minimumTiming = minimumTimingOf(localOnly.config)
  const found = await dynamicDocument(localOnly.config)
  // The agent's cached copy of the dynamic configuration supplies the last good value of a setting that is invalid in the DCS.
  const cached = await loadCache(localOnly.config.postgresql.dataDir)
  const effective = effectiveConfig({
    local,
    dynamic: found.document,
    previous: null,
    ...(cached.kind === 'document' ? { lastGood: cached.document } : {}),
    place: hostFacts(),
    minimumTiming,
  })
  if (effective.kind === 'broken') return printProblems(effective.problems)
  const { config } = effective
  const settings = explainSettings({ config, local, dynamic: config.dynamic, dynamicOrigin: found.origin })
  process.stdout.write(settings.map(printSetting).join(''))
  const differences = found.isStored ? bootstrapDifferences(local.document, found.document) : []
  const warnings = [...found.warnings, ...effective.warnings.map(printProblem), ...differences]
  process.stderr.write(warnings.map((warning) => `warning: ${warning}\n`).join(''))
  return 0
}

function printSetting({ key, value, origin, restart }: ExplainedSetting): string {
  const note = restart === null ? '' : `, a change needs a restart of ${restart === 'agent' ? 'the agent' : restart}`
  return `${key} = ${value}    # ${origin}${note}\n`
}

interface FoundDynamic {
  readonly document: JsonObject
  readonly origin: string
  /** The document comes from the DCS itself. */
  readonly isStored: boolean
  readonly warnings: readonly string[]
}

/** Returns the dynamic configuration from the DCS. If the DCS does not answer, it returns what the agent would start with. */
async function dynamicDocument(config: Config): Promise<FoundDynamic> {
  const stored = await storedDynamic(config)
  if (typeof stored !== 'string') return { document: stored, origin: 'the DCS', isStored: true, warnings: [] }
  const cached = await loadCache(config.postgresql.dataDir)
  const warnings = [`the DCS does not say what is in force (${stored})`]
  if (cached.kind === 'document')
    return { document: cached.document, origin: 'the last copy of the DCS', isStored: false, warnings }
  return { document: config.bootstrap?.dcs ?? {}, origin: 'bootstrap.dcs', isStored: false, warnings }
}

/** Reads the `config` key from the DCS. Returns a text with the reason if that fails. */
async function storedDynamic(config: Config): Promise<JsonObject | string> {
  const selected = selectStore(config.store, clientIdentity(config), COMMAND_DEPS)
  if (selected.kind === 'problems') return selected.problems.map(printProblem).join('; ')
  const view = await readAndClose(selected.store, STORE_MS)
  if (typeof view === 'string') return view
  return view.config?.valid ? view.config.document : 'it has no configuration of this cluster'
}
