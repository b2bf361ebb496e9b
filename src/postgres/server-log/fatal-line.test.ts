import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fatalLine } from './fatal-line.ts'
import type { LogFormat } from './records.ts'

test('the reason of a failed start is found in each log format, and errors that only ended a session are skipped', () => {
  for (const [format, line] of Object.entries({
    stderr: '2026-03-02 03:12:40 UTC [7] PANIC:  could not open "a": Read-only file system',
    csvlog: '2026-03-02 03:12:40 UTC,,,7,,6.7,1,,,,0,PANIC,42501,"could not open ""a"": Read-only file system",,,',
    jsonlog:
      '{"pid":7,"error_severity":"PANIC","state_code":"42501","message":"could not open \\"a\\": Read-only file system"}',
  })) {
    const log = `${line}\n[8] FATAL:  the database system is starting up\n[6] LOG:  database system is shut down\n`
    assert.equal(fatalLine(log, format as LogFormat), 'PANIC: could not open "a": Read-only file system')
  }
  assert.equal(fatalLine('[6] LOG:  database system is shut down'), null)
})

test('a password in the FATAL line of a failed start is masked', () => {
  for (const quoted of ["host=a password='very secret'", 'postgres://app:secret@db/x'])
    assert.match(fatalLine(`FATAL:  invalid value "${quoted}"`) ?? '', /^FATAL: invalid value (?!.*secret)/)
})

test('a start that fails because its port is in use gets a hint that says so, and another failure to bind gets no such hint', () => {
  const failed = (reason: string): string =>
    fatalLine(`LOG:  could not bind IPv4 address "0.0.0.0": ${reason}\nFATAL:  could not create any TCP/IP sockets`) ??
    ''
  assert.match(
    failed('Address already in use'),
    /sockets\. Its port is in use.*postgresql\.service, stop and disable that$/,
  )
  assert.equal(failed('Cannot assign requested address'), 'FATAL: could not create any TCP/IP sockets')
  assert.match(
    fatalLine('FATAL:  lock file "/run/postgresql/.s.PGSQL.5432.lock" already exists') ?? '',
    /port is in use/,
  )
})

test('the reason is found in a translated log too, and the refusal of a client that came too early is not taken for it', () => {
  for (const [severity, reason, later] of [
    ['ВАЖНО', 'не удалось создать сокеты TCP/IP', 'ВАЖНО:  система баз данных запускается'],
    ['PANIK', 'konnte keinen gültigen Checkpoint-Datensatz finden', 'FATAL:  das Datenbanksystem startet'],
    ['致命错误', '无法创建TCP/IP套接字', '致命错误:  数据库系统正在启动'],
  ])
    for (const [format, line] of [
      ['stderr', `[7] ${severity}:  ${reason}`],
      ['csvlog', `2026-03-02 03:12:40 UTC,,,7,,6.7,1,,,,0,${severity},XX000,"${reason}",,`],
    ] as const)
      assert.equal(fatalLine(`${line}\n[8] ${later}\n`, format), `${severity}: ${reason}`)
})

test('a FATAL line inside a statement is not taken for the reason', () => {
  const log = "[7] FATAL:  no room\n[8] STATEMENT:  SELECT 'FATAL:  one\n\tFATAL:  two'\n"
  assert.equal(fatalLine(log), 'FATAL: no room')
})
