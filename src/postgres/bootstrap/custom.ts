import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { isTruthy, textForm } from '../../cluster/text/values.ts'
import type { Config } from '../../config/types.ts'
import type { CustomBootstrap } from '../configuration/files/main-file.ts'
import { parametersFrom } from '../parameters.ts'

/** Keys of a custom bootstrap method's section that are not handed to the command. */
const NOT_PASSED = 'command no_params keep_existing_recovery_conf recovery_conf scope datadir'.split(' ')

/** The section of the custom bootstrap method, which may be empty; `null` if initdb makes the cluster (spec postgres.md 4). */
export function customMethod(config: Config): JsonObject | null {
  const { bootstrap } = config
  return bootstrap && bootstrap.method !== 'initdb' ? (bootstrap.custom ?? {}) : null
}

export function customBootstrapOf(method: JsonObject): CustomBootstrap {
  const recovery = method['recovery_conf']
  return {
    keepExistingRecoveryConf: isTruthy(method['keep_existing_recovery_conf']),
    recoveryConf: isObject(recovery) && isTruthy(recovery) ? parametersFrom(recovery) : null,
  }
}

/** The arguments that the agent appends to the custom bootstrap command (spec postgres.md 4.2). */
export function customArguments(method: JsonObject, config: Config): string[] {
  const automatic = isTruthy(method['no_params'])
    ? []
    : [`--scope=${config.scope}`, `--datadir=${config.postgresql.dataDir}`]
  const own = Object.entries(method).filter(([key]) => !NOT_PASSED.includes(key))
  return [...automatic, ...own.map(([key, value]) => `--${key}=${textForm(value)}`)]
}
