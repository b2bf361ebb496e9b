import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LogFormat, logRecords } from './records.ts'
import { streamErrorIn } from './stream-error.ts'

const REFUSED = 'could not connect to the primary server: connection to server at "a" failed: FATAL:  no entry'
const QUOTED = `FATAL: ${REFUSED.replace('  ', ' ')}`
const AT = '2030-01-01 00:00:00.000 UTC'

const quoted = (text: string): string => `"${text.replaceAll('"', '""')}"`
const LINES: Record<LogFormat, (severity: string, message: string, backend: string, statement?: string) => string> = {
  stderr: (severity, message, _, statement) =>
    [`${severity}:  ${message}`, ...(statement ? [`STATEMENT:  ${statement}`] : [])]
      .map((line) => `${AT} [7] ${line.replaceAll('\n', '\n\t')}\n`)
      .join(''),
  csvlog: (severity, message, backend, statement = '') =>
    `${AT},,,7,,6.7,1,,${AT},,0,${severity},XX000,${quoted(message)},,,,,,${quoted(statement)},,,"","${backend}",,0\n`,
  jsonlog: (error_severity, message, backend_type, statement) =>
    `${JSON.stringify({ error_severity, message, statement, backend_type })}\n`,
}
const errorIn = (log: string, format: LogFormat = 'stderr'): string | null => streamErrorIn(logRecords(log, format))

for (const [format, line] of Object.entries(LINES) as [LogFormat, (typeof LINES)[LogFormat]][]) {
  const refusal = line('FATAL', `${REFUSED}\n\tIs the server running?`, 'walreceiver')

  test(`${format}: the last error of the WAL receiver is quoted without its hints, and no error of a session`, () => {
    const later =
      line('FATAL', 'database "shop" does not exist', 'client backend') + line('LOG', 'waiting for WAL', 'startup')
    assert.equal(
      errorIn(line('FATAL', 'terminating walreceiver due to timeout', 'walreceiver') + refusal + later, format),
      QUOTED,
    )
  })

  test(`${format}: an error from before the last stream, upstream or start is not quoted`, () => {
    for (const since of [
      'started streaming WAL from primary',
      'parameter "primary_conninfo" changed to "x"',
      'entering standby mode',
    ])
      assert.equal(errorIn(refusal + line('LOG', since, 'startup'), format), null)
  })

  test(`${format}: a statement that imitates the error in any format is not quoted`, () => {
    for (const other of Object.values(LINES)) {
      const statement = `SELECT '\n${other('FATAL', `${REFUSED} secret`, 'walreceiver')}'`
      const log = line('ERROR', `${REFUSED} secret`, 'client backend', statement)
      assert.equal(errorIn(refusal + log + line('LOG', `statement: ${statement}`, 'client backend'), format), QUOTED)
    }
  })

  test(`${format}: a quote is one short line without control characters and passwords`, () => {
    const of = (rest: string): string => errorIn(line('FATAL', `${REFUSED} ${rest}`, 'walreceiver'), format) ?? ''
    assert.equal(of('\u001b[2J\u202e\0x'), `${QUOTED}  [2J  x`)
    assert.equal(of("sslpassword='a b' c"), `${QUOTED} sslpassword=***`)
    assert.equal(of('x'.repeat(1000)).length, 251)
  })

  test(`${format}: a binary or endless line gives no error`, () => {
    const binary = Buffer.from(Array.from({ length: 200_000 }, (_, at) => (at * 7919) % 251)).toString()
    for (const log of [binary, `${AT}${',"'.repeat(100_000)}`, ': '.repeat(100_000), '{'.repeat(200_000)])
      assert.equal(errorIn(log, format), null)
  })
}

test('a translated error is quoted only if the log says that the WAL receiver has written it', () => {
  const message = 'не удалось подключиться к главному серверу'
  assert.equal(errorIn(LINES.stderr('ВАЖНО', message, '')), null)
  assert.equal(errorIn(LINES.csvlog('ВАЖНО', message, 'walreceiver'), 'csvlog'), `ВАЖНО: ${message}`)
})

test("the server's second refusal, to the attempt without TLS, is kept", () => {
  const log = LINES.stderr(
    'FATAL',
    `${REFUSED}\nconnection to server failed: FATAL:  password authentication failed`,
    '',
  )
  assert.equal(errorIn(log), `${QUOTED}; then FATAL: password authentication failed`)
})
