import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseCommandLine } from './command-line.ts'

test('a pod can be named by its number alone, and the options for the namespace and the context are passed to kubectl', () => {
  assert.deepEqual(parseCommandLine('promote -n shop orders 1 --context east'.split(' ')), {
    command: { kind: 'promote', pod: 'orders-1' },
    cluster: 'orders',
    flags: ['--namespace=shop', '--context=east'],
    waitMs: 120_000,
  })
})

test('an ambiguous or invalid command line is refused', () => {
  for (const [line, complaint] of [
    ['promote orders', /either a POD or --standby/],
    ['promote orders 1 --standby', /either a POD or --standby/],
    ['promote orders --standby --allow-slot-loss', /--allow-slot-loss needs a POD/],
    ['promote orders billing-1', /POD is billing-1/],
    ['restart orders orders-1', /restart has no use for orders-1/],
    ['restart -- --all', /CLUSTER is "--all"/],
    ['restart orders --standby', /no option --standby/],
    ['backup orders --timeout 5', /--timeout is 5/],
    ['ui orders', /ui has no use for orders/],
    ['ui --port 70000', /--port is 70000/],
    ['psql orders 1 --replica', /a POD or --replica, not both/],
    ['psql orders shop', /POD is shop/],
    ['psql -- orders', /CLUSTER is ""/],
    ['report orders --tail all', /--tail is all/],
    ['report orders --operator-namespace A/b', /--operator-namespace is "A\/b"/],
    ['stop orders', /expected status, promote/],
  ] as const)
    assert.throws(() => parseCommandLine(line.split(' ')), complaint)
})

test('the arguments after -- go to psql', () => {
  const { command, flags } = parseCommandLine('-n shop psql orders 1 -- -n -d app --replica --'.split(' '))
  const args = ['-n', '-d', 'app', '--replica', '--']
  assert.deepEqual(
    [command, flags],
    [{ kind: 'psql', pod: 'orders-1', isForReplica: false, args }, ['--namespace=shop']],
  )
})
