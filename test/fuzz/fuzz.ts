// Feeds a parser with damaged samples and with long repetitions, and finds throws, hangs and time that grows faster than the input.
import { createContext, Script } from 'node:vm'
import fc from 'fast-check'

export interface Target {
  /** Binary input comes as Latin-1, one character for each byte. */
  readonly parse: (text: string) => unknown
  /** Valid inputs, which are damaged and whose parts are repeated. */
  readonly samples: readonly string[]
  readonly generator?: fc.Arbitrary<string>
  /** The class of error by which the parser refuses input. */
  readonly refusal?: new () => Error
}

export interface Finding {
  readonly kind: 'throw' | 'hang' | 'superlinear'
  readonly detail: string
  /** A JavaScript expression for the input. */
  readonly input: string
}

const HANG_MS = 10_000
const [SHORT, LONG] = [8192, 65_536]
/** Below this CPU time for a long input, the growth is noise. */
const NOTICEABLE_MS = 50
/** For eight times the input, linear time grows by 8 and quadratic time by 64. */
const GROWTH_MAX = 28
const CASES_IN_ROUND = 200
const REPETITIONS_IN_ROUND = 20
const ODD = [
  ...' \t\n\r\0"\'\\,;:=#/.-+*%$@[]{}()0a\x7f\x80\xff\u2028\ud800'.split(''),
  '\r\n',
  '__proto__',
  'constructor',
  'null',
  '-1',
  '1e999',
  '9'.repeat(20),
  'F'.repeat(17),
  '\xff\xff\xff\xff',
]

/** The same target, seed and number give the same inputs. */
export function fuzzRound(target: Target, seed: number, number: number, hangMs = HANG_MS): Finding | null {
  const sample = <T>(arbitrary: fc.Arbitrary<T>, numRuns: number): T[] =>
    fc.sample(arbitrary, { seed: (Math.imul(seed, 1_000_003) + number) | 0, numRuns, unbiased: true })
  const { texts, piece } = inputsOf(target)
  const attempt = (input: string, work: () => string | null): Finding | null => {
    try {
      const detail = withDeadline(work, hangMs)
      return detail === null ? null : { kind: 'superlinear', detail, input }
    } catch (error) {
      const isHang = (error as NodeJS.ErrnoException).code === 'ERR_SCRIPT_EXECUTION_TIMEOUT'
      return { kind: isHang ? 'hang' : 'throw', detail: String(error).slice(0, 200), input }
    }
  }
  for (const text of sample(texts, CASES_IN_ROUND)) {
    const finding = attempt(JSON.stringify(text), () => {
      cpuMs(target, text)
      return null
    })
    if (finding) return finding
  }
  for (const [text, at, part, end] of sample(
    fc.tuple(texts, fc.nat(), piece, fc.option(piece)),
    REPETITIONS_IN_ROUND,
  )) {
    const cut = at % (text.length + 1)
    const [head, tail] = [text.slice(0, cut), end ?? text.slice(cut)]
    const input = `${JSON.stringify(head)} + ${JSON.stringify(part)}.repeat(N) + ${JSON.stringify(tail)}`
    const finding = attempt(input, () =>
      excessiveGrowth(target, (length) => head + part.repeat(length / part.length) + tail),
    )
    if (finding) return finding
  }
  return null
}

function inputsOf({ samples, generator }: Target): Readonly<Record<'texts' | 'piece', fc.Arbitrary<string>>> {
  const valid = fc.constantFrom(...samples)
  const slice = fc
    .tuple(valid, fc.nat(), fc.integer({ min: 1, max: 40 }))
    .map(([text, at, length]) => text.slice(at % text.length).slice(0, length))
  const odd = fc.array(fc.constantFrom(...ODD), { minLength: 1, maxLength: 2 }).map((parts) => parts.join(''))
  const piece = fc.oneof(odd, slice, valid)
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(6), fc.oneof(piece, fc.constant(''))), { maxLength: 4 })
  const damaged = fc.tuple(valid, edits).map(([original, changes]) =>
    changes.reduce((text, [at, removed, added]) => {
      const cut = at % (text.length + 1)
      return text.slice(0, cut) + added + text.slice(cut + removed)
    }, original),
  )
  return { texts: fc.oneof({ arbitrary: damaged, weight: 4 }, generator ?? fc.string({ unit: 'binary' })), piece }
}

/** CPU time is used, and the least of three runs, so that a busy machine or a garbage collection makes no finding. */
function excessiveGrowth(target: Target, textOf: (length: number) => string): string | null {
  if (cpuMs(target, textOf(LONG)) < NOTICEABLE_MS) return null
  const least = (length: number): number => Math.min(...[1, 2, 3].map(() => cpuMs(target, textOf(length))))
  const [short, long] = [least(SHORT), least(LONG)]
  if (long < NOTICEABLE_MS || long < short * GROWTH_MAX) return null
  return `${short.toFixed(1)} ms for ${SHORT} characters, ${long.toFixed(1)} ms for ${LONG}`
}

function cpuMs({ parse, refusal }: Target, text: string): number {
  const before = process.cpuUsage()
  try {
    parse(text)
  } catch (error) {
    if (!refusal || !(error instanceof refusal)) throw error
  }
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000
}

const [CALL, CONTEXT] = [new Script('work()'), createContext()]

/** Only the timeout of a `vm` script can interrupt a regular expression. */
function withDeadline<T>(work: () => T, timeout: number): T {
  CONTEXT['work'] = work
  return CALL.runInContext(CONTEXT, { timeout }) as T
}
