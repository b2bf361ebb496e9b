/**
 * The values for the `%(name)s` placeholders of `log.format`. Existing formats use the attributes of Python's logging, so those that mean nothing in
 * Node.js, such as `thread`, get a stand-in.
 */

import { LEVELS } from './levels.ts'
import { type LogRecord, threadOf } from './record.ts'
import { defaultTime, strftime } from './strftime.ts'

/** The attributes of a log format need these facts besides the record (spec configuration.md 13.1). */
export interface AttributeContext {
  readonly pid: number
  readonly startedAtMs: number
  /** A strftime pattern, or `null` for the default format with milliseconds. */
  readonly dateFormat: string | null
}

type Attribute = (record: LogRecord, context: AttributeContext) => string | number

const lastPart = (text: string, separator: string): string => text.slice(text.lastIndexOf(separator) + 1)
const pathOf = (record: LogRecord): string => record.location?.path ?? record.name.replaceAll('.', '/')

export const ATTRIBUTES: Readonly<Record<string, Attribute>> = {
  asctime: (record, { dateFormat }) =>
    dateFormat === null ? defaultTime(record.wallMs) : strftime(dateFormat, record.wallMs),
  created: (record) => record.wallMs / 1000,
  filename: (record) => lastPart(pathOf(record), '/'),
  funcName: (record) => record.location?.functionName ?? '<module>',
  levelname: (record) => record.level,
  levelno: (record) => LEVELS[record.level],
  lineno: (record) => record.location?.line ?? 0,
  message: (record) => record.message,
  module: (record) => lastPart(record.name, '.'),
  msecs: (record) => Math.floor(record.wallMs) % 1000,
  name: (record) => record.name,
  pathname: pathOf,
  process: (_, { pid }) => pid,
  processName: () => 'MainProcess',
  relativeCreated: (record, { startedAtMs }) => record.wallMs - startedAtMs,
  thread: (_, { pid }) => pid,
  threadName: (record) => threadOf(record.name),
}

/** These attributes need the caller's source location. Finding it is slow, so that is done only if the format uses one of them. */
export const LOCATION_ATTRIBUTES: ReadonlySet<string> = new Set(['filename', 'funcName', 'lineno', 'pathname'])
