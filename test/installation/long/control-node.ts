// Ansible's control node: a working directory on this machine, and the network of one host.
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { DebianHost, Hosts, Outcome } from '../hosts.ts'
import { signedAptRepository } from '../signed-repository.ts'

const { MATRIARCH_DEB: deb = '', MATRIARCH_ANSIBLE: newest = '', MATRIARCH_OLDEST_ANSIBLE: oldest = '' } = process.env
/** The Python environments with ansible-core 2.14 and 2.19. */
export const ANSIBLE = { oldest, newest }
const COMMAND_MS = 900_000

/** Puts `ssh` and `ansible-playbook` on the PATH, with this test's key and none of the user's settings. */
function prepareControlNode(home: string, venv: string): void {
  mkdirSync(join(home, 'bin'), { recursive: true })
  execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(home, 'id')])
  const options = `-F /dev/null -i ${home}/id -o UserKnownHostsFile=${home}/known -o StrictHostKeyChecking=accept-new -o LogLevel=error`
  for (const name of ['ssh', 'sftp'])
    writeFileSync(join(home, 'bin', name), `#!/bin/sh\nexec /usr/bin/${name} ${options} "$@"\n`, { mode: 0o755 })
  // Ansible otherwise looks for results a thousand times a second.
  writeFileSync(join(home, '.ansible.cfg'), '[defaults]\ninternal_poll_interval = 0.01\n')
  const playbook = `#!/bin/sh\nexec ${venv}/bin/python3 ${venv}/bin/ansible-playbook "$@"\n`
  writeFileSync(join(home, 'bin/ansible-playbook'), playbook, { mode: 0o755 })
}

/** Gives the control node what the playbook uses of a checkout in which the package has been built. */
export function layCheckout(home: string, file = deb, checkout = '.'): void {
  rmSync(join(home, 'ansible'), { recursive: true, force: true })
  cpSync(join(checkout, 'ansible'), join(home, 'ansible'), { recursive: true })
  cpSync(file, join(home, 'dist/packages', basename(file)))
}

export async function prepareAnsible(home: string, hosts: Hosts, venv: string): Promise<void> {
  prepareControlNode(home, venv)
  for (const one of hosts.all)
    await one.do('mkdir -p .ssh; cat > .ssh/authorized_keys', readFileSync(join(home, 'id.pub')))
  // This file names the proxy of the machine that built the archive.
  for (const one of hosts.all) await one.do('rm -f /etc/apt/apt.conf.d/99mmdebstrap')
  // Debian has no sudo if it was installed with a root password.
  for (const one of hosts.all) await one.do('rm -f /usr/bin/sudo')
}

/** @param server has the address 192.0.2.21 */
export async function serveRepository(home: string, server: DebianHost): Promise<void> {
  const repository = signedAptRepository(join(home, 'signing'), [deb], 'http://192.0.2.21:8000')
  cpSync(join(repository, 'matriarch.asc'), join(home, 'matriarch.asc'))
  cpSync(repository, server.pathFromOutside('/opt/repository'), { recursive: true })
  await server.do('systemd-run python3 -m http.server --bind 192.0.2.21 --directory /opt/repository 8000')
}

export function typeAt(host: DebianHost, home: string, command: string): Promise<Outcome> {
  const settings = `HOME=${home} PATH=${home}/bin:$PATH LANG=C.UTF-8 ANSIBLE_VERBOSITY=3 ANSIBLE_DIFF_ALWAYS=1 ANSIBLE_TIMEOUT=60`
  // Ansible's default has -C, and compressing each copy of the package costs seconds.
  const ssh = "ANSIBLE_SSH_ARGS='-o ControlMaster=auto -o ControlPersist=30s'"
  // Ansible refuses the non-blocking pipes of Node.js.
  const script = `cd ${home}; export ${settings} ${ssh}; (${command}) < /dev/null > output 2>&1; status=$?; cat output; exit $status`
  return host.tryInNetwork(script, COMMAND_MS)
}
