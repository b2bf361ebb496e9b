// A cluster goes through the manual's tasks in an order that a seed picks. See docs/development/life.md.
import { test } from 'node:test'
import { parsePlan, planOf, twoSitePlanOf } from '../../support/life-plan.ts'
import { bootFor } from './life/lab.ts'
import { Life } from './life/life.ts'
import { live } from './life/steps.ts'

/** Without a seed, only tasks run that no other test has in this order. */
const SHORT_PLAN = 'passwords,second-site,pitr,swap'
const { MATRIARCH_LIFE_SEED: chosen, MATRIARCH_LIFE_TASKS: listed = chosen ? '' : SHORT_PLAN } = process.env
const seed = chosen ?? '1'
const plan = listed === '' ? planOf(seed) : listed === 'two-sites' ? twoSitePlanOf(seed) : parsePlan(listed)

test(`the cluster is sound after each of these administration tasks: ${plan.join(', ')}`, async (t) => {
  const hosts = await bootFor(plan)
  if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
  t.after(() => hosts.close())
  const life = new Life(seed, hosts.all)
  for (const step of ['first-day', ...plan] as const) await live(life, step)
})
