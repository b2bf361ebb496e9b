import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Cluster } from '../harness/cluster.ts'
import { THIS_HOST } from '../harness/host.ts'
import { Member } from '../harness/member.ts'
import { giveTo, serverUser } from '../harness/server-user.ts'

/** Makes a directory of the servers' user in the cluster's folder. */
export function folderIn(cluster: Cluster, name: string): string {
  const path = join(cluster.folder, name)
  mkdirSync(path, { recursive: true })
  giveTo(serverUser(), path)
  return path
}

/** Simulates separate hosts: `backups --setup` writes to the same path on every host, so each member is given its own directory at `etc-n1`. */
export function onOwnHost(cluster: Cluster, member: Member): Member {
  const { name, config, pgPort, apiPort } = member
  const { uid, gid } = serverUser() ?? assert.fail('only root gives each member its own directories')
  const enter = `mount --bind "$0" "$1" && shift && exec setpriv --reuid=${uid} --regid=${gid} --clear-groups "$@"`
  const directories = [folderIn(cluster, `etc-${name}`), folderIn(cluster, 'etc-n1')]
  const agentCommand = ['unshare', '--mount', 'sh', '-c', enter, ...directories, cluster.programs.agent, '{cfg}']
  Object.assign(config['restapi'] as object, { authentication: { username: 'admin', password: 'rest' } })
  member.writeConfig()
  const env = { MATRIARCH_NODE: cluster.programs.node, HOME: member.folder }
  const place = { name, scope: cluster.scope, folder: member.folder, host: THIS_HOST, pgPort, apiPort, user: null }
  const moved = new Member({ ...place, agentCommand, env }, config)
  cluster.members[cluster.members.indexOf(member)] = moved
  return moved
}
