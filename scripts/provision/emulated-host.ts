// What the test of the watchdog needs: a host with a kernel of its own, which it may reset.
import { join } from 'node:path'
import { makeDebian } from '../debian.mjs'
import { cached } from './cache.ts'

const PACKAGES = ['linux-image-cloud-amd64', 'systemd-sysv', 'udev', 'dbus', 'iproute2', 'procps', 'postgresql']
/** This kernel mounts an NVMe disk without an initrd, which is slow to make and to boot. */
const NO_INITRD =
  'mkdir -p "$1"/etc/kernel/postinst.d && chroot "$1" dpkg-divert /etc/kernel/postinst.d/initramfs-tools'

/** @returns the file system of a Debian host with its kernel and PostgreSQL; fetched on first use */
export function bootableDebian(): string {
  if (process.arch !== 'x64') throw new Error('the emulated host needs an x64 machine')
  const options = [`--include=${PACKAGES.join(',')}`, `--essential-hook=${NO_INITRD}`]
  const folder = cached('bootable-debian-bookworm', (making) => makeDebian(join(making, 'root.tar'), options))
  return join(folder, 'root.tar')
}
