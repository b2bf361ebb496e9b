// Starts an agent as systemd would from the packaged unit.
import { spawnSync } from 'node:child_process'
import { cpSync } from 'node:fs'
import { join } from 'node:path'

export interface Unit {
  /** The command prefix that applies the unit's priorities, limits and environment. */
  readonly launcher: readonly string[]
  readonly restartMs: number
  /** The lines that are not in effect, each with the reason. */
  readonly omitted: readonly string[]
}

/** The harness does the work of these settings, or they do not affect a running agent. */
const COVERED = /^(Type|NotifyAccess|User|Group|StateDirectory.*|Exec.*|KillMode|Timeout.*|Restart(Sec)?|OOMPolicy)$/

/** The capability that stands in for a limit which this machine may not raise. */
const CAPABILITIES: Readonly<Record<string, string>> = { LimitNICE: 'sys_nice', LimitMEMLOCK: 'ipc_lock' }

/** Tries each setting, because even root may lack the right to raise a limit. */
export function unitOf(text: string): Unit {
  const service = text.split(/^\[/m).find((section) => section.startsWith('Service]')) ?? ''
  const launcher: string[] = []
  const omitted: string[] = []
  const capabilities: string[] = []
  for (const [line, key = '', value = ''] of service.matchAll(/^(\w+)=(.*)$/gm)) {
    if (COVERED.test(key)) continue
    const words = prefixFor(key, value)
    // `nice` only warns when it is refused, so the exit code would not tell.
    const refusal = words
      ? spawnSync('env', [...words, 'true'], { encoding: 'utf8' }).stderr.trim()
      : 'the benchmark does not imitate it'
    if (words && refusal === '') launcher.push(...words)
    else if (CAPABILITIES[key]) {
      capabilities.push(`+${CAPABILITIES[key]}`)
      omitted.push(`\`${line}\` (refused, so the capability ${CAPABILITIES[key]} gave the same right)`)
    } else omitted.push(`\`${line}\` (${refusal})`)
  }
  // Without this bit the later change of the user would clear the capabilities.
  if (capabilities.length > 0)
    launcher.push(
      'setpriv',
      '--securebits=+no_setuid_fixup',
      `--inh-caps=${capabilities.join()}`,
      `--ambient-caps=${capabilities.join()}`,
    )
  const restart = /^RestartSec=(.*)$/m.exec(service)?.[1] ?? '100ms'
  const [, amount, unit] = /^([\d.]+)(ms|s)?$/.exec(restart) ?? []
  if (amount === undefined) throw new Error(`RestartSec is "${restart}", expected a number of s or ms`)
  return { launcher, omitted, restartMs: Number(amount) * (unit === 'ms' ? 1 : 1000) }
}

/** The packages bring koffi, with which the agent locks its code. */
export function copyKoffi(clusterFolder: string): void {
  for (const part of ['node_modules/koffi', 'node_modules/@koromix'])
    cpSync(part, join(clusterFolder, part), { recursive: true })
}

function prefixFor(key: string, value: string): readonly string[] | null {
  if (key === 'Nice') return ['nice', '-n', value]
  if (key === 'OOMScoreAdjust') return ['choom', '-n', value, '--']
  if (key === 'Environment') return ['env', ...value.split(' ')]
  if (key.startsWith('Limit')) return ['prlimit', `--${key.slice('Limit'.length).toLowerCase()}=${limitOf(value)}`]
  return null
}

/** A value with a sign is a nice level, which the kernel counts down from 20. */
function limitOf(value: string): string {
  return value
    .replaceAll('infinity', 'unlimited')
    .replace(/[+-]\d+/g, (level) => String(20 - Number(level)))
    .replace(/(\d+)([KMG])/g, (_, count: string, unit: string) => String(Number(count) * 1024 ** ' KMG'.indexOf(unit)))
}
