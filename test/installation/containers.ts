import type { DebianHost } from './hosts.ts'

/** Given by ./check: the file system of the image, what completes it, and what its container runs. */
export const {
  MATRIARCH_IMAGE: archive = '',
  MATRIARCH_IMAGE_PREPARE: prepare = '',
  MATRIARCH_IMAGE_FIRST: first = '',
} = process.env

/** As `docker exec` does it. */
export const execute = async (container: DebianHost, script: string): Promise<string> => {
  const user = 'setpriv --reuid=101 --regid=103 --clear-groups env HOME=/home/postgres bash'
  const { status, output } = await container.tryTo(user, `cd; ${script}`)
  return status === 0 ? output : ''
}

export const log = async (container: DebianHost): Promise<string> =>
  `${container.name}:\n${(await container.tryTo('tail -n 20 /container.log')).output}`
