import { Probe, type ProbeOutcome, type ServerProbes } from '../../../src/ports/postgres-probes.ts'
import { callWorld } from '../engine/call.ts'
import { type Local, limit } from './context.ts'

const PASSED: ProbeOutcome = { kind: 'passed' }

/** The agent's probes of its virtual server. */
export function simProbes(local: Local): ServerProbes {
  const { server, process, clock, around } = local
  const disk = new Probe(
    () => clock.now(),
    () =>
      new Promise((resolve) => {
        if (server.diskProbeBroken) resolve({ kind: 'unavailable', reason: 'dd is not installed' })
        else server.disk.io(process, 1, () => resolve(PASSED))
      }),
  )
  const connection = new Probe(
    () => clock.now(),
    () =>
      callWorld<ProbeOutcome>(
        process,
        clock,
        limit(local, new AbortController().signal),
        () => ({ kind: 'failed', reason: 'no answer in time' }),
        (finish) => server.postmaster?.accept(() => finish(PASSED)),
      ),
  )
  return {
    read: () =>
      server.postmaster && {
        at: clock.now(),
        process: server.postmaster.process.isFrozen ? 'stopped' : 'sleeping',
        disk: disk.state,
        connection: connection.state,
      },
    testDisk: () => disk.start(),
    isDiskTestPending: () => disk.isRunning,
    testConnection: () => connection.start(),
    // This probe does nothing, because the model has no fault in which connections work but logins fail.
    testLogin: () => {},
    accepts: (host, _port, signal) =>
      callWorld<boolean>(
        process,
        clock,
        { signal },
        () => false,
        (finish) => {
          const other = around.servers.get(host)
          // The kernel accepts a TCP connection even while the postmaster is frozen.
          if (other && !other.portBlocked && around.network.isOpenBothWays(server.host, host))
            around.scheduler.after(1, () => finish(other.postmaster !== null))
        },
      ),
    reaches: (connUrl, budget) =>
      callWorld<boolean>(
        process,
        clock,
        budget,
        () => false,
        (finish) => {
          const other = around.servers.get(new URL(connUrl).hostname)
          if (!other || other.portBlocked) return
          const reply = (): void => around.network.send(other.host, server.host, () => finish(true))
          around.network.send(server.host, other.host, () => other.postmaster?.accept(reply))
        },
      ),
  }
}
