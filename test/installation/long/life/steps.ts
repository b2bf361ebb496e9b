// Runs one step of the lifecycle test with its checks, and reports its duration or its failure.
import type { Step } from '../../../support/life-plan.ts'
import { checkAll } from './checks.ts'
import { pitr, upgrade, upgradeBack } from './data-tasks.ts'
import { addHost, certificates, failover, firstDay, passwords, replaceHost } from './host-tasks.ts'
import { type Life, secondsSince } from './life.ts'
import { lostSite, secondSite, swap } from './site-tasks.ts'

const ACTS: Readonly<Record<Step | 'first-day', (life: Life) => Promise<void>>> = {
  'first-day': firstDay,
  passwords,
  certificates,
  'add-host': addHost,
  'replace-host': replaceHost,
  pitr,
  upgrade,
  'upgrade-back': upgradeBack,
  'second-site': secondSite,
  swap,
  'lost-site': lostSite,
  failover,
}

export async function live(life: Life, step: keyof typeof ACTS): Promise<void> {
  life.state.steps.push(step)
  life.typed.push(`--- ${step}`)
  try {
    const began = performance.now()
    await ACTS[step](life)
    const [task, ended] = [secondsSince(began), performance.now()]
    await checkAll(life)
    process.stdout.write(`# seed ${life.seed}, ${step}: ${task} s, and ${secondsSince(ended)} s for the checks\n`)
  } catch (error) {
    throw new Error(await failureText(life, error), { cause: error })
  }
}

async function failureText(life: Life, error: unknown): Promise<string> {
  const { steps, sites } = life.state
  const ask = async (name: string, script: string): Promise<string> =>
    `${name}# ${script}\n${(await life.host(name).tryTo(script)).output}`
  const evidence = await Promise.all([
    ...sites.flatMap(({ servers }) => servers.slice(-1).map((name) => ask(name, 'matriarchctl status'))),
    ...life.servers.map((name) => ask(name, 'journalctl -u matriarch -o cat -n 25')),
  ])
  const repeat = `MATRIARCH_LIFE_SEED=${life.seed} MATRIARCH_LIFE_TASKS=${steps.slice(1).join()}`
  return [`${steps.at(-1)} failed: ${String(error)}`, `To repeat it: ${repeat}`, ...life.typed, ...evidence].join('\n')
}
