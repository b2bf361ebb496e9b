import { parseInteger } from '../../cluster/text/values.ts'
import type { LogConfig } from '../types.ts'
import { Section } from './section.ts'

export const LOG_LEVELS = ['DEBUG', 'INFO', 'WARN', 'WARNING', 'ERROR', 'FATAL', 'CRITICAL', 'NOTSET']

/** These log settings apply until the configuration has been read (spec configuration.md 13.3). */
export const EARLY_LOG: LogConfig = logConfig(new Section({ level: 'DEBUG' }, ['log'], []))

/** Section `log` (spec configuration.md 3.2). */
export function logConfig(log: Section): LogConfig {
  const level = log.textOrDefault('level')
  if (!isLevel(level)) log.fatal('level', `is not a log level; one of ${LOG_LEVELS.join(' ')} is expected`)
  const loggers = log.textMap('loggers')
  for (const [name, one] of Object.entries(loggers))
    if (!isLevel(one)) log.fatal('loggers', `the level of ${name} is not one of ${LOG_LEVELS.join(' ')}`)
  const queue = log.get('max_queue_size') ?? log.defaultOf('max_queue_size')
  if (typeof queue !== 'number' || !Number.isInteger(queue)) log.fatal('max_queue_size', 'is not an integer')
  const type = log.textOrDefault('type')
  if (type !== 'plain' && type !== 'json') log.warning('type', 'is neither plain nor json, using plain')
  const mode = parseInteger(log.get('mode')) ?? log.get('mode') ?? null
  if (mode !== null && !isMode(mode)) log.warning('mode', 'is not an integer from 0 to 511 (0777), ignored')
  const dateFormat = log.get('dateformat') ?? null
  if (dateFormat !== null && typeof dateFormat !== 'string') log.warning('dateformat', 'is not a string, ignored')
  return {
    type: type === 'json' ? 'json' : 'plain',
    level,
    tracebackLevel: log.text('traceback_level')?.toUpperCase() === 'DEBUG' ? 'DEBUG' : 'ERROR',
    format: log.get('format') ?? log.defaultOf('format'),
    dateFormat: typeof dateFormat === 'string' && dateFormat !== '' ? dateFormat : null,
    staticFields: log.mapping('static_fields'),
    maxQueueSize: Number(typeof queue === 'number' ? queue : log.defaultOf('max_queue_size')),
    dir: log.text('dir'),
    mode: isMode(mode) ? mode : null,
    fileNum: log.integer('file_num'),
    fileSize: log.integer('file_size'),
    loggers,
    deduplicateHeartbeatLogs: log.flag('deduplicate_heartbeat_logs'),
  }
}

function isLevel(text: string): boolean {
  return LOG_LEVELS.includes(text) || /^\d+$/.test(text)
}

function isMode(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= 511
}
