import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parsePlan, planOf, TASKS, twoSitePlanOf } from './life-plan.ts'

const plans = (seeds: number) => Array.from({ length: seeds }, (_, i) => planOf(String(i + 1)))

test('a seed always gives the same plan of eight maintenance tasks, and different seeds give different plans', () => {
  assert.deepEqual(plans(200), plans(200))
  assert.equal(new Set(plans(200).map(String)).size, 200)
  for (const plan of plans(200)) assert.equal(plan.filter((step) => TASKS.some((task) => task === step)).length, 8)
})

test('the plans of the first five seeds together contain every task, the creation of a second site, and a failover', () => {
  assert.deepEqual(new Set(plans(5).flat()), new Set([...TASKS, 'second-site', 'failover']))
})

test('a plan creates the second site at most once and before any step that needs it, and has no further major upgrade after one that is not rolled back', () => {
  for (const plan of plans(200)) {
    const created = plan.includes('second-site') ? plan.indexOf('second-site') : plan.length
    assert.doesNotMatch(plan.slice(0, created).join(), /swap|lost-site/)
    assert.doesNotMatch(plan.slice(created + 1).join(), /second-site/)
    assert.doesNotMatch(plan.join(), /upgrade,.*upgrade/)
    assert.deepEqual(parsePlan(plan.join()), plan)
  }
})

test('the two-site plan of every seed begins by creating the second site, and contains an upgrade and the loss of a site', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const plan = twoSitePlanOf(String(seed))
    assert.deepEqual([plan[0], plan.includes('upgrade'), plan.includes('lost-site')], ['second-site', true, true])
    assert.deepEqual(parsePlan(plan.join()), plan)
  }
})

test('an invalid list of steps is refused with the reason', () => {
  assert.throws(() => parsePlan('pitr,restore'), /"restore": expected one of passwords, /)
  assert.throws(() => parsePlan('pitr,swap'), /swap cannot be step 2: it needs second-site before it/)
  assert.throws(() => parsePlan('upgrade,upgrade-back'), /no later version/)
})
