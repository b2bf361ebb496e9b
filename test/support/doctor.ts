import type { Finding } from '../../src/diagnostics/doctor/findings.ts'
import type { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'

/** @returns the exit code of `doctor --json`, and each finding as `code member: text` */
export async function doctor(cluster: Cluster): Promise<{ readonly code: number | null; readonly said: string[] }> {
  const { code, stdout } = await ctl(cluster, ['doctor', '--json'], { limitMs: 150_000 })
  const { findings } = JSON.parse(stdout) as { findings: readonly Finding[] }
  return { code, said: findings.map((one) => `${one.code} ${one.member ?? 'cluster'}: ${one.text}`) }
}

export function parametersOf({ config }: Member): ConfigDocument {
  return (config['postgresql'] as { parameters: ConfigDocument }).parameters
}

/** A folder of the installation that this member runs, such as `PKGLIBDIR`. */
export async function installed(member: Member, name: string): Promise<string> {
  const [row] = await member.sql('SELECT setting FROM pg_config WHERE name = $1', [name])
  return String(row?.['setting'])
}
