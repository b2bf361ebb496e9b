import type { DebianHost } from './hosts.ts'

/** ./check provides the image's file system, the script that completes it, and the command that its container runs. */
export const {
  MATRIARCH_IMAGE: archive = '',
  MATRIARCH_IMAGE_PREPARE: prepare = '',
  MATRIARCH_IMAGE_FIRST: first = '',
} = process.env

/** Runs a script in the container as `docker exec` would. */
export const execute = async (container: DebianHost, script: string): Promise<string> => {
  const user = 'setpriv --reuid=101 --regid=103 --clear-groups env HOME=/home/postgres bash'
  const { status, output } = await container.tryTo(user, `cd; ${script}`)
  return status === 0 ? output : ''
}

export const log = async (container: DebianHost): Promise<string> =>
  `${container.name}:\n${(await container.tryTo('tail -n 20 /container.log')).output}`
