import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { needsRoot } from '../support/other-user.ts'
import { startProgram } from './processes.ts'
import { removeTree } from './remove-tree.ts'
import { asUser, giveTo } from './server-user.ts'

const USER = { name: 'nobody', uid: 65534, gid: 65534 }

/** Makes a folder of the servers' user, with a symlink in it to a file of root. */
function folderWithLink(t: TestContext): { readonly link: string; readonly precious: string; readonly folder: string } {
  const root = mkdtempSync(join(tmpdir(), 'mt-lab-'))
  t.after(() => removeTree(root))
  chmodSync(root, 0o755)
  const precious = join(root, 'precious')
  writeFileSync(precious, 'precious', { mode: 0o600 })
  const folder = mkdtempSync(join(root, 'his-'))
  giveTo(USER, folder)
  const link = join(folder, 'agent.log')
  asUser(USER, () => symlinkSync(precious, link))
  return { link, precious, folder }
}

test("a symlink in a folder of the servers' user gives that user no access to root's files", {
  skip: needsRoot,
}, async (t) => {
  const { link, precious, folder } = folderWithLink(t)
  await assert.rejects(startProgram(['true'], { logFile: link, cwd: folder, user: USER }), { code: 'EACCES' })
  assert.throws(() => giveTo(USER, link), { code: 'ELOOP' })
  const { uid, size } = statSync(precious)
  assert.deepEqual([uid, size, process.geteuid?.(), process.getegid?.()], [0, 8, 0, 0])
  rmSync(link)
  const program = await startProgram(['echo', 'hello'], { logFile: link, cwd: folder, user: USER })
  await program.ended
  assert.equal(readFileSync(link, 'utf8'), 'hello\n')
  assert.equal(statSync(link).uid, USER.uid)
})

test('removeTree does not remove the target of a symlink', { skip: needsRoot }, async (t) => {
  const { precious, folder } = folderWithLink(t)
  await removeTree(folder)
  assert.equal(readFileSync(precious, 'utf8'), 'precious')
})
