// Generators that the property tests and the fuzzer share.
import fc from 'fast-check'

const timePiece = fc.constantFrom(...'2030|-|05|01|T| |10|:|00|Z|+|.|may|wed|pm|/'.split('|'))

export const timestampTexts = fc.oneof(
  fc.string(),
  fc.array(timePiece, { maxLength: 14 }).map((list) => list.join('')),
)

const key = fc.constantFrom(
  'Database cluster state',
  'Database system identifier',
  'Latest checkpoint location',
  '__proto__',
  'constructor',
  "Latest checkpoint's TimeLineID",
  'Minimum recovery ending location',
  "Min recovery ending loc's timeline",
  '',
)
const value = fc.oneof(fc.string(), fc.constantFrom('0/0', 'FFFFFFFF/FFFFFFFF', '0/FFFFFFFFF', '-1', '4294967296'))
const line = fc.tuple(key, fc.constantFrom(':', ': ', '', '::'), value).map((parts) => parts.join(''))

export const controlDataTexts = fc.array(line).map((lines) => lines.join('\n'))
