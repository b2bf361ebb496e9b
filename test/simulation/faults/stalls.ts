import type { PgServer } from '../pg/server.ts'
import { type Fault, victim } from './fault.ts'

function switchedOn(
  flag: keyof Pick<PgServer, 'portBlocked' | 'connectionsFull' | 'diskProbeBroken'>,
  text: string,
): Fault {
  return (scene) => {
    const { server, name } = victim(scene)
    scene.world.trace.add(name, `!!! ${text}`)
    server[flag] = true
    return () => {
      scene.world.trace.add(name, `!!! over: ${text}`)
      server[flag] = false
    }
  }
}

export const portBlocked = switchedOn('portBlocked', 'the port of PostgreSQL is blocked')
export const connectionsFull = switchedOn('connectionsFull', 'all connection slots are taken')
export const diskProbeBroken = switchedOn('diskProbeBroken', 'the disk probe cannot run')

export const postmasterDeaf: Fault = (scene) => {
  const { server, name } = victim(scene)
  const { postmaster } = server
  if (!postmaster) return undefined
  scene.world.trace.add(name, '!!! the postmaster accepts no connections')
  postmaster.isDeaf = true
  return () => {
    postmaster.isDeaf = false
  }
}

export const sharedStorageHangs: Fault = ({ world }) => {
  const hosts = [...world.hosts.values()]
  for (const { name, server } of hosts) {
    world.trace.add(name, '!!! shared storage hangs')
    server.disk.hang()
  }
  return () => {
    for (const { name, server } of hosts) {
      world.trace.add(name, '!!! shared storage recovers')
      server.disk.recover()
    }
  }
}
