import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gateBlock, ruleLines, withoutGate } from './gate-rules.ts'

const block = (text: string) => gateBlock(ruleLines(text), { roles: ['postgres', 'rewind'], database: 'postgres' })

test('the block admits nobody whom the rules do not, and of those only the roles of the agent', () => {
  for (const [rule, narrowed] of [
    ['local all all peer # why', 'local all "postgres","rewind" peer'],
    ['host a, b app, "rewind" ::1/128 \\\n md5', 'host a, b "rewind" ::1/128 md5'],
    ['host all all all ldap ldapprefix="cn=#, x"', 'host all "postgres","rewind" all ldap ldapprefix="cn=#, x"'],
    ['hostnossl all +guests all reject', 'hostnossl all +guests all reject'],
    ['hostssl all +admins,app all cert', 'hostssl "postgres" +admins all cert'],
    ['hostssl shop +admins all cert', null],
    ['host all app,"all" all trust', null],
    ['host replication all all md5', null],
    ['host all,replication all all reject', 'host all all all reject'],
    ['host replication, all all all cert', 'host all "postgres","rewind" all cert'],
    ['host "replication" rewind all md5', 'host "replication" "rewind" all md5'],
  ] as const) {
    const rejects = ['local all all reject', 'host all all all reject']
    assert.deepEqual(ruleLines(block(rule)), narrowed === null ? rejects : [narrowed, ...rejects], rule)
  }
})

test('removing the block leaves the rest as it is, also what somebody wrote above it', () => {
  const rules = '# caf\xe9\r\nlocal all all peer'
  assert.equal(withoutGate(`# new\n${block(rules)}${rules}`), `# new\n${rules}`)
  assert.equal(withoutGate(rules), rules)
})
