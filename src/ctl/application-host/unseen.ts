/**
 * On an application's host `matriarchctl` has only the configuration file of `matriarch router`, and so no access to the DCS. Its output has to say
 * that.
 */

import type { Session } from '../session.ts'

const UNSEEN = "With the router's file, the DCS and any silent member are seen only through the agents that answer."

/** What the output of a command lacks on an application's host, as lines of text. It is empty on a member. */
export function noDcsAccessNotice({ config }: Pick<Session, 'config'>): string {
  return config.router ? `${UNSEEN}\nRun doctor, and every command that changes something, on a member.\n` : ''
}

/** The same as a field of a JSON document. */
export function noDcsAccessField({ config }: Pick<Session, 'config'>): { readonly unseen?: string } {
  return config.router ? { unseen: UNSEEN } : {}
}
