import { isOwnSource, OWN_SOURCE_REFUSAL } from '../../cluster/own-source.ts'
import { whyHiddenIsRefused } from '../../cluster/settings/harmless.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { mergePatch } from '../../config/merge.ts'
import type { Finding } from '../../config/sections/section.ts'
import { differingState, editedConfig } from '../../config/stored-state.ts'
import { defineCommand, flag, GROUP_OPTION, optional, text, texts } from '../cli/command.ts'
import { clusterName, groupOrConfigured, readGroup, requireConfig, storeConfig } from '../dcs/reading.ts'
import { changedConfig, isSameValue, parseMapping } from '../edit-config/config-edit.ts'
import {
  logFindings,
  newFindings,
  parametersOfLeader,
  refuseUnusable,
  warnOfPatroniTiming,
} from '../edit-config/config-findings.ts'
import { type EditedConfig, editConfig, showDiff } from '../edit-config/editing.ts'
import { droppedSlotWarnings, warnIfSlotUnusable } from '../edit-config/slot-warnings.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'
import { yamlText } from '../table/format.ts'
import { confirm } from '../term/prompts.ts'

interface ChangeOptions {
  readonly set: readonly string[]
  readonly pg: readonly string[]
  readonly apply: string | null
  readonly replace: string | null
}

/** `matriarchctl edit-config` takes a change from its options or from an editor, checks it, shows a diff, and stores it (spec ctl.md 8.8). */
export default defineCommand({
  description: 'Change the dynamic configuration of a cluster in the DCS.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    quiet: flag('-q, --quiet', 'Print no diff'),
    set: texts('-s, --set', 'KEY=VALUE, such as ttl=30; a dot leads to a nested key. May be repeated', 'TEXT'),
    pg: texts('-p, --pg', 'NAME=VALUE of a PostgreSQL parameter, such as work_mem=16MB. May be repeated', 'TEXT'),
    apply: text('--apply', 'Merge this YAML file into the configuration; - reads standard input', 'FILENAME'),
    replace: text('--replace', 'Make this YAML file the whole configuration; - reads standard input', 'FILENAME'),
    force: flag('--force', 'Ask no questions, and store even values that the members cannot use'),
  },
  async run(session, args, options) {
    const { terminal } = session
    const cluster = clusterName(session, args.cluster)
    const group = groupOrConfigured(session, options.group)
    const read = await readGroup(session, cluster, group)
    const config = requireConfig(read)
    const { members } = read.view
    const before = await yamlText(config.document)
    // Only the faults that the change introduces are found. The leader is asked whether the added parameters exist.
    const findingsOf = (value: JsonObject): Promise<readonly Finding[]> =>
      newFindings(config.document, value, (names) => parametersOfLeader(session, cluster, read, names))
    const after =
      (await changedByOptions(session, config.document, options)) ??
      (await withState(
        session,
        config.document,
        await editConfig(
          session,
          cluster,
          before,
          async (value) => options.force || refuseUnusable(await findingsOf(value)),
        ),
      ))
    if (isSameValue(after.value, config.document)) {
      if (!options.quiet) terminal.write('Not changed\n')
      return
    }
    const hidden = whyHiddenIsRefused(config.document, after.value)
    if (hidden !== null) throw new CtlError(hidden)
    const source = after.value['standby_cluster']
    if (isOwnSource(source, members) && !isOwnSource(config.document['standby_cluster'], members))
      throw new CtlError(OWN_SOURCE_REFUSAL)
    const found = await findingsOf(after.value)
    if (!options.force) refuseUnusable(found)
    logFindings(session.log, found)
    warnOfPatroniTiming(session.log, members, after.value)
    if (!options.quiet) await showDiff(session, before, after.text)
    for (const warning of droppedSlotWarnings(config.document, after.value)) session.log.warning(warning)
    if (!(await mayApply(session, options))) return
    await storeConfig(session, { cluster, group }, after.value, config.version)
    terminal.write('Configuration changed\n')
    await warnIfSlotUnusable(session, cluster, read, after.value)
  },
})

/** @returns `null` if no option asks for a change, in which case the caller opens the editor */
async function changedByOptions(
  session: Session,
  before: JsonObject,
  { set, pg, apply, replace }: ChangeOptions,
): Promise<EditedConfig | null> {
  if (set.length === 0 && pg.length === 0 && apply === null && replace === null) return null
  const files = {
    replace: replace === null ? null : await readMapping(session, replace),
    apply: apply === null ? null : await readMapping(session, apply),
  }
  const value = changedConfig(before, {
    ...files,
    pairs: [...set, ...pg.map((pair) => `postgresql.parameters.${pair}`)],
  })
  const asWritten = mergePatch(files.replace ?? before, files.apply ?? {})
  warnOfKeptState(session, asWritten, changedConfig(before, { ...files, pairs: [] }))
  return { text: await yamlText(value), value }
}

async function withState(session: Session, before: JsonObject, edited: EditedConfig): Promise<EditedConfig> {
  const value = editedConfig(before, edited.value)
  warnOfKeptState(session, edited.value, value)
  return isSameValue(value, edited.value) ? edited : { text: await yamlText(value), value }
}

function warnOfKeptState({ log }: Session, asWritten: JsonObject, result: JsonObject): void {
  const keys = differingState(asWritten, result).join(', ')
  if (keys !== '')
    log.warning(
      `Not taken from your document, because Matriarch keeps its state there: ${keys}. To change one: --set KEY=VALUE, or --set KEY=null`,
    )
}

async function readMapping(session: Session, path: string): Promise<JsonObject> {
  if (path === '-') return parseMapping(await session.terminal.readAll(), 'The document on standard input')
  return parseMapping(await session.tools.readFile(path), path)
}

async function mayApply(
  { terminal }: Session,
  { force, apply, replace }: ChangeOptions & { readonly force: boolean },
): Promise<boolean> {
  if (force) return true
  // The document has used up standard input, so the user cannot be asked.
  if (apply === '-' || replace === '-') {
    terminal.write('Use --force option to apply changes\n')
    return false
  }
  return confirm(terminal, 'Apply these changes?')
}
