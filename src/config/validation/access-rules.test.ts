import assert from 'node:assert/strict'
import { test } from 'node:test'
import { accessRuleMistake } from './access-rules.ts'

const GOOD = [
  'local all all peer',
  'local   all  all  peer map=admins # the operators',
  'host all all 192.0.2.0/24 scram-sha-256',
  'host all all 192.0.2.0 255.255.255.0 md5',
  'hostssl replication replicator 2001:db8::/32 cert clientcert=verify-full',
  'host all all db1.example.com scram-sha-256',
  'host all all samenet scram-sha-256',
  'host "my db" all 192.0.2.0/24 scram-sha-256',
  'host one, two all 192.0.2.0/24 scram-sha-256',
  'include_dir rules.d',
  '# hots all all',
  '',
]

for (const line of GOOD)
  test(`nothing is wrong with the rule: ${line}`, () => {
    assert.equal(accessRuleMistake(line), null)
  })

const BAD: readonly (readonly [string, RegExp])[] = [
  ['hots all all 192.0.2.0/24 md5', /it begins with hots; expected: local, host/],
  ['host all all 192.0.2.0/33 md5', /192\.0\.2\.0\/33 is no network/],
  ['host all all 192.0.2/24 md5', /192\.0\.2\/24 is no network/],
  ['host all all 192.0.2.0/24', /a field is missing; expected: host DATABASE USER ADDRESS METHOD/],
  ['local all peer', /a field is missing; expected: local DATABASE USER METHOD/],
  ['host all all 192.0.2.0/24 scram-sha256', /scram-sha256 is no method/],
  ['host all all 192.0.2.0/24 ldapbindpasswd=s3cret', /rule: ldapbindpasswd= is no method/],
  ['radiussecrets=s3cret', /it begins with radiussecrets=; expected/],
  ['host all all ldapbindpasswd=s3/cret', /rule: a field is missing/],
  ['local all all 192.0.2.0/24 md5', /192\.0\.2\.0\/24 is no method/],
]

for (const [line, expected] of BAD)
  test(`a typing error is seen in the rule: ${line}`, () => {
    assert.match(accessRuleMistake(line) ?? '', expected)
  })
