import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'

const folder = mkdtempSync(join(tmpdir(), 'matriarch-ports-'))
after(() => rmSync(folder, { recursive: true, force: true }))
const environment = { ...process.env, MATRIARCH_PORT_CLAIMS: folder, MATRIARCH_PORTS: '19000-19299' }
const program = (then: string): readonly string[] => [
  '--input-type=module',
  '-e',
  `import { freePorts } from '${new URL('./ports.js', import.meta.url).href}'; process.stdout.write((await freePorts(2)).join(' ')); ${then}`,
]

const asked = (): number[] => {
  const { stdout, stderr } = spawnSync(process.execPath, program(''), { env: environment, encoding: 'utf8' })
  assert.equal(stderr, '')
  return stdout.split(' ').map(Number)
}

test('freePorts gives the ports that one process has reserved to no other until that process has ended, even if nothing listens on them', async (t) => {
  const holder = spawn(process.execPath, program('setInterval(() => {}, 1000)'), { env: environment })
  t.after(() => holder.kill('SIGKILL'))
  const [first] = (await once(holder.stdout, 'data')).map(String)
  assert.equal(first, '19000 19001')
  assert.deepEqual(asked(), [19100, 19101])
  assert.deepEqual(readdirSync(folder), ['matriarch-ports-19000'], 'who ends gives its ports back')
  holder.kill('SIGKILL')
  await once(holder, 'exit')
  assert.deepEqual(asked(), [19000, 19001], 'and who is killed holds none')
})

test('if two processes find the port reservation of a killed process, the slower does not remove the new reservation of the faster', () => {
  const claim = join(folder, 'matriarch-ports-19000')
  writeFileSync(claim, String(spawnSync('true').pid))
  const overtaken = `import { writeFileSync } from 'node:fs'
    const { kill } = process
    process.kill = (...args) => { writeFileSync('${claim}', '${process.pid}'); return kill(...args) }`
  const args = ['--import', `data:text/javascript,${encodeURIComponent(overtaken)}`, ...program('')]
  assert.equal(spawnSync(process.execPath, args, { env: environment, encoding: 'utf8' }).stdout, '19100 19101')
})
