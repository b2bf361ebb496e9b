// Chooses which of the manual's tasks a cluster goes through in test/installation/long/life.test.ts, and in which order. It does no I/O.
import { Rng } from '../simulation/engine/random.ts'

export const TASKS = [
  'passwords',
  'certificates',
  'add-host',
  'replace-host',
  'pitr',
  'upgrade',
  'upgrade-back',
  'swap',
  'lost-site',
] as const
/** A plan consists of tasks from the manual, and of two more kinds of step that come between tasks: `second-site` and `failover`. */
const STEPS = [...TASKS, 'second-site', 'failover'] as const
export type Step = (typeof STEPS)[number]

const TASKS_IN_A_LIFE = 8
const FAILOVER_CHANCE = 0.3
const WITH_TWO_SITES: readonly Step[] = ['swap', 'lost-site']

const count = (steps: readonly Step[], step: Step): number => steps.filter((one) => one === step).length

/** Returns why `step` cannot follow the steps in `before`, or `null` if it can. */
function obstacle(before: readonly Step[], step: Step): string | null {
  const hasSecondSite = before.includes('second-site')
  if (WITH_TWO_SITES.includes(step) && !hasSecondSite) return 'it needs second-site before it'
  if (step === 'second-site' && hasSecondSite) return 'there is a second site already'
  if (step.startsWith('upgrade') && before.includes('upgrade')) return 'the lab has no later version'
  // At most two hosts are replaced, because other-site.yml, the second site's file, names only the original servers of the first site.
  if (step === 'replace-host' && count(before, step) === 2) return 'one of the first servers has to stay'
  if (step === 'add-host' && before.includes(step)) return 'a fifth server would only cost time'
  return null
}

export function planOf(seed: string): readonly Step[] {
  return continued([], new Rng(`life/${seed}`))
}

/** A plan that begins with the second site, and has an upgrade and the loss of a site among its tasks. */
export function twoSitePlanOf(seed: string): readonly Step[] {
  const random = new Rng(`life/two sites/${seed}`)
  for (;;) {
    const plan = continued(['second-site'], random)
    if (plan.includes('upgrade') && plan.includes('lost-site')) return plan
  }
}

function continued(first: readonly Step[], random: Rng): readonly Step[] {
  const steps = [...first]
  for (let done = 0; done < TASKS_IN_A_LIFE; done++) {
    const withItsNeeds = (task: Step): readonly Step[] =>
      WITH_TWO_SITES.includes(task) && !steps.includes('second-site') ? ['second-site', task] : [task]
    const possible = TASKS.filter((task) => count(steps, task) < 2)
      .map(withItsNeeds)
      .filter(([first]) => first && obstacle(steps, first) === null)
    if (done > 0 && random.chance(FAILOVER_CHANCE)) steps.push('failover')
    steps.push(...random.pick(possible))
  }
  return steps
}

/** @param text such as `passwords,failover,pitr` @throws for an unknown step, and for one that cannot follow the others */
export function parsePlan(text: string): readonly Step[] {
  const steps: Step[] = []
  for (const name of text.split(',')) {
    const step = STEPS.find((one) => one === name.trim())
    if (!step) throw new Error(`"${name}": expected one of ${STEPS.join(', ')}`)
    const reason = obstacle(steps, step)
    if (reason !== null) throw new Error(`${step} cannot be step ${steps.length + 1}: ${reason}`)
    steps.push(step)
  }
  return steps
}
