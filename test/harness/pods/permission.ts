import { Network } from '../network.ts'
import { command } from '../shell.ts'

/** Tries everything that a container needs from the kernel. Nothing of it outlives the command. */
const NEEDS = `set -e
  mount --make-rprivate /
  mount -t tmpfs lab /mnt
  mkdir /mnt/changes /mnt/work /mnt/all
  mount -t overlay -o lowerdir=/,upperdir=/mnt/changes,workdir=/mnt/work lab /mnt/all`

/** Nothing listens on this port, so a refused connection proves that the host was reached. */
const CLOSED_PORT = 9

/** Returns in one line why this machine cannot run pods, or `false` if it can. */
export async function whyNoPods(): Promise<string | false> {
  if (process.getuid?.() !== 0) return 'only root can run pods'
  try {
    await command(['unshare', '--pid', '--mount', '--uts', '--ipc', '--kill-child', '--fork', 'sh', '-c', NEEDS])
    return await whyNoNetwork()
  } catch (error) {
    return `this machine does not permit it: ${error instanceof Error ? error.message : String(error)}`
  }
}

/** A firewall of the machine may stand between pods, or between them and the API. */
async function whyNoNetwork(): Promise<string | false> {
  const network = await Network.open()
  try {
    const { namespace } = await network.addHost('one')
    const { address } = await network.addHost('two')
    for (const to of [network.address, address]) {
      const script = `timeout 10 bash -c '</dev/tcp/${to}/${CLOSED_PORT}' 2>&1 || true`
      const said = await command(['nsenter', `--net=/run/netns/${namespace}`, 'bash', '-c', script])
      if (!/refused/i.test(said)) return `pods would not reach ${to}: is there a firewall?`
    }
    return false
  } finally {
    await network.close()
  }
}
