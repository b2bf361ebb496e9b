import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { PLACEHOLDER_HISTORY } from '../../cluster/wal/timeline.ts'
import { writePromotionMarker } from '../lifecycle/promotion-note.ts'
import { processStat } from '../processes/process-table.ts'
import { killRestoreCommand, programOf, restoreCall } from './calls.ts'
import { LIMIT_FILE, MEMBER_VARIABLE, SKIP_FILE, unwrapRestoreCommand, wrapRestoreCommand } from './wrapper.ts'

const cwd = mkdtempSync(join(tmpdir(), 'mt-restore-'))
after(() => rmSync(cwd, { recursive: true, force: true }))

const SHELLS = ['/bin/sh', '/bin/bash'].filter((shell) => existsSync(shell))
const filled = (command: string): string => command.replaceAll('%f', '00000002.history')
const COMMANDS = [
  `echo 'a  b' "it's" %f # a comment`,
  'echo one; exit 74',
  'A=1; echo "$A\\\\" `echo x` | cat &&\n false',
  'exec echo %f',
  'exit 125',
]

test('the wrapper changes neither what a command does nor an exit code of up to 125', () => {
  for (const shell of SHELLS)
    for (const command of COMMANDS) {
      const [bare, inside] = [command, wrapRestoreCommand(command, 150000)].map((line) => {
        const { status, stdout } = spawnSync(shell, ['-c', filled(line)], { cwd, encoding: 'utf8' })
        return { status, stdout }
      })
      assert.deepEqual(inside, bare, `${shell}: ${command}`)
    }
})

test('a restore_command is never wrapped twice and can be unwrapped, and a long one is not wrapped for an old server that would truncate it', () => {
  for (const command of COMMANDS) {
    const line = wrapRestoreCommand(command, 120000)
    assert.deepEqual(
      [line === command, unwrapRestoreCommand(line), wrapRestoreCommand(line, 120000)],
      [false, command, line],
    )
  }
  const long = `echo ${'x'.repeat(850)}`
  assert.deepEqual(
    [wrapRestoreCommand(long, 120000) === long, wrapRestoreCommand(long, 140000) === long],
    [true, false],
  )
})

test('the agent finds the program of a running restore_command and can end it with exit code 1; while the archive is skipped, later calls exit with 1 at once', async () => {
  const self = processStat(process.pid)
  assert.ok(self)
  const skipFile = join(cwd, `${SKIP_FILE}${process.pid}`)
  for (const shell of SHELLS) {
    const line = filled(wrapRestoreCommand('PASSWORD=secret cat; echo reached', 150000))
    const child = spawn(shell, ['-c', line], { cwd, stdio: ['pipe', 'pipe', 'ignore'] })
    child.stdin.write('runs\n')
    await once(child.stdout, 'data')
    const call = restoreCall(self)
    assert.deepEqual(call, { pid: child.pid, file: '00000002.history' })
    assert.equal(programOf(call), 'cat')
    writeFileSync(skipFile, '')
    killRestoreCommand(call)
    assert.deepEqual(await once(child, 'close'), [1, null])

    const { status, stdout } = spawnSync(shell, ['-c', line], { cwd, encoding: 'utf8' })
    assert.deepEqual([status, stdout], [1, ''])
    rmSync(skipFile)
  }
})

test('the wrapper repeats a restore_command that exits with 127, which would otherwise end the server, and does not report the end of the archive', () => {
  for (const shell of SHELLS) {
    const line = wrapRestoreCommand(
      '[ -e tried ] && rm tried && exit 0; : > tried; no-such-program 2>/dev/null',
      150000,
    )
    const { status, stderr } = spawnSync(shell, ['-c', line], { cwd, encoding: 'utf8' })
    assert.deepEqual([status, stderr], [0, 'restore_command exited with 127\n'])
  }
})

test("the wrapper fetches no history file of a timeline later than the cluster's; if the archive has such a file during a promotion, the wrapper writes a placeholder history file instead", async () => {
  const self = processStat(process.pid)
  assert.ok(self)
  for (const shell of SHELLS) {
    const data = mkdtempSync(join(cwd, 'data-'))
    mkdirSync(join(data, 'pg_wal'))
    const fetch = (name: string): string => {
      const line = wrapRestoreCommand('printf asked; [ %f != 0000000C.history ]', 120000).replaceAll('%f', name)
      const { status, stdout, stderr } = spawnSync(shell, ['-c', line], {
        cwd: data,
        env: { ...process.env, [MEMBER_VARIABLE]: '1' },
        encoding: 'utf8',
      })
      return `${status} ${stdout}${stderr}`.trim()
    }
    assert.equal(fetch('0000000B.history'), '0 asked')
    writeFileSync(join(data, LIMIT_FILE), '10\n')
    writeFileSync(join(data, 'pg_wal/00000009.history'), '')
    const names = ['00000009.history', '0000000A.history', '0000000B.history', '0000000B0000000000000001']
    assert.deepEqual(names.map(fetch), ['1', '0 asked', '1', '0 asked'])
    await writePromotionMarker(data, self, 0o600)
    assert.deepEqual(['0000000B.history', '0000000C.history'].map(fetch), ['1 asked', '1 asked'])
    assert.equal(readFileSync(join(data, 'pg_wal/0000000B.history'), 'utf8'), PLACEHOLDER_HISTORY)
    assert.equal(existsSync(join(data, 'pg_wal/0000000C.history')), false)
  }
})

test('the wrapper of release 5.2 is recognized, and replaced by the current one', () => {
  const line = `: %f; _f=%f; case $_f in *.history) if read _n 2>&- <pg_wal/matriarch.timeline; then [ -e pg_wal/$_f ] && exit 1; if [ $((0x\${_f%%.*})) -gt "$_n" ]; then [ -e matriarch.promotion ] || exit 1; trap '[ $? != 0 ] || { echo "# passed over: this number may be in use elsewhere" >pg_wal/$_f; exit 1; }' EXIT; fi; fi; esac; trap "exit 131" QUIT; while kill -0 $PPID && [ ! -e matriarch.no-archive.$PPID ]; do (eval 'true'; exit); set -- $?; [ ! -e matriarch.no-archive.$PPID ] || break; [ $1 -gt 125 ] || exit $1; echo restore_command exited with $1 >&2; sleep 1; done; exit 1`
  assert.equal(wrapRestoreCommand(line, 150000), wrapRestoreCommand('true', 150000))
})

test('a PITR from a snapshot still reads the archive, although the snapshot contains the file that tells a server with the same PID to skip it', () => {
  for (const shell of SHELLS) {
    const data = mkdtempSync(join(cwd, 'data-'))
    for (const name of ['recovery.signal', `${SKIP_FILE}${process.pid}`]) writeFileSync(join(data, name), '')
    assert.equal(spawnSync(shell, ['-c', filled(wrapRestoreCommand('true', 150000))], { cwd: data }).status, 0)
  }
})

test('an immediate shutdown ends the wrapper', async () => {
  for (const shell of SHELLS) {
    const child = spawn(shell, ['-c', `ulimit -c 0; ${wrapRestoreCommand('cat', 150000)}`], { cwd, detached: true })
    child.stdin.write('runs\n')
    await once(child.stdout, 'data')
    process.kill(-Number(child.pid), 'SIGQUIT')
    assert.deepEqual(await once(child, 'exit'), [131, null])
    child.stdin.end()
  }
})
