// The nodes share one switch with no route out. Node N is at 192.0.2.1N, and its pods are in 198.18.N.0/24.
// This process is in the network of node 0.
import { command } from '../harness/shell.ts'

export const NUMBERS = [0, 1, 2, 3] as const
export const SERVICES = '198.19.0.0/24'
export const PODS = '198.18.0.0/16'
export const API_PORT = 6443
export const addressOf = (node: number): string => `192.0.2.1${node}`
export const podsOf = (node: number): string => `198.18.${node}.0/24`
export const namespaceOf = (node: number): string => `/run/netns/n${node}`

const ip = (namespace: string, ...lines: readonly string[]): Promise<string> =>
  command(['ip', '-n', namespace, '-batch', '-'], `${lines.join('\n')}\n`)

export async function createSwitch(): Promise<void> {
  await command(['ip', 'netns', 'add', 'switch'])
  await ip('switch', 'link add br0 up type bridge')
  await command(['ip', 'netns', 'attach', 'n0', String(process.pid)])
  await cable(0)
}

export async function createNetwork(node: number): Promise<void> {
  await command(['ip', 'netns', 'add', `n${node}`])
  await cable(node)
}

async function cable(node: number): Promise<void> {
  await ip(
    `n${node}`,
    `link add eth0 address 52:54:00:00:01:0${node} type veth peer port${node} netns switch`,
    `address add ${addressOf(node)}/24 dev eth0`,
    'link set lo up',
    'link set eth0 up',
    `route add ${SERVICES} dev eth0`,
    ...NUMBERS.filter((other) => other !== node).map((other) => `route add ${podsOf(other)} via ${addressOf(other)}`),
  )
  await ip('switch', `link set port${node} master br0 up`)
  await command(['nsenter', `--net=${namespaceOf(node)}`, 'sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward'])
}

export async function removeNetwork(node: number): Promise<void> {
  await ip('switch', `link delete port${node}`)
  await command(['ip', 'netns', 'delete', `n${node}`])
}

export const unplug = (node: number): Promise<unknown> => ip('switch', `link set port${node} nomaster`)
export const plug = (node: number): Promise<unknown> => ip('switch', `link set port${node} master br0`)

/** Blocks these sources from the API server. @returns a function that admits them again */
export async function barFromApi(sources: readonly string[], how: 'DROP' | 'REJECT'): Promise<() => Promise<unknown>> {
  const verdict = how === 'REJECT' ? [how, '--reject-with', 'tcp-reset'] : [how]
  const rule = ['INPUT', '-s', sources.join(), '-p', 'tcp', '--dport', String(API_PORT), '-j', ...verdict]
  await command(['iptables', '--wait', '-I', ...rule])
  return () => command(['iptables', '--wait', '-D', ...rule])
}
