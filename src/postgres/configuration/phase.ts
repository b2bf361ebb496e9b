/*
 * The agent cannot always make PostgreSQL's files and the server match the configuration at once. A custom bootstrap needs temporary settings, a
 * server that starts cannot be asked for its own, and a rewrite of an adopted standby's postgresql.conf would remove its upstream. The phase says
 * which of these holds.
 *
 * Invariant: an inherited postgresql.conf stays known as such until the agent has written that file, even while a step is postponed.
 */
import type { CustomBootstrap } from './files/main-file.ts'

/** A step that waits until the postmaster `server` accepts connections: adopting its settings (`join`), or applying a change (`apply`). */
export interface PostponedStep {
  readonly step: 'join' | 'apply'
  /** Identifies the postmaster for which the step was postponed. */
  readonly server: string | null
}

export type Phase =
  /** The agent keeps the files and the server in line with the configuration. */
  | { readonly name: 'managed' }
  /** The agent has adopted a running standby, whose postgresql.conf is still that of the former agent. */
  | { readonly name: 'inherited file' }
  /** The server does not accept connections yet. `next` is the phase that follows once the postponed step resumes. */
  | { readonly name: 'postponed'; readonly postponed: PostponedStep; readonly next: 'managed' | 'inherited file' }
  /** A bootstrap method other than initdb is creating the cluster, and the files hold its temporary settings. */
  | { readonly name: 'custom bootstrap'; readonly bootstrap: CustomBootstrap }

/** `standby joined`: the agent has adopted a running standby. `file written`: the agent has written postgresql.conf. */
export type PhaseEvent =
  | { readonly kind: 'custom bootstrap begins'; readonly bootstrap: CustomBootstrap }
  | { readonly kind: 'step postponed'; readonly postponed: PostponedStep }
  | { readonly kind: 'custom bootstrap ends' | 'step resumed' | 'standby joined' | 'file written' }

export function nextPhase(phase: Phase, event: PhaseEvent): Phase {
  // A bootstrap makes new data, so it leaves nothing of an earlier server to wait for. Its end applies the whole configuration.
  if (event.kind === 'custom bootstrap begins') return { name: 'custom bootstrap', bootstrap: event.bootstrap }
  if (phase.name === 'custom bootstrap') return event.kind === 'custom bootstrap ends' ? { name: 'managed' } : phase
  const underlying = phase.name === 'postponed' ? phase.next : phase.name
  switch (event.kind) {
    case 'step postponed':
      return { name: 'postponed', postponed: event.postponed, next: underlying }
    case 'step resumed':
      return { name: underlying }
    case 'standby joined':
    case 'file written': {
      const next = event.kind === 'standby joined' ? 'inherited file' : 'managed'
      return phase.name === 'postponed' ? { ...phase, next } : { name: next }
    }
    case 'custom bootstrap ends':
      return phase
  }
}
