/** A machine of the lab: this one, or a network namespace of it that plays one. */
export interface Host {
  readonly address: string
  /** Name of the network namespace, as in `ip netns`; `null`: that of the lab itself. */
  readonly namespace: string | null
  /** Its programs see its own disk at a path that is the same on all hosts, as a tablespace requires, and its own boot ID. */
  readonly volume?: { readonly disk: string; readonly path: string; readonly bootIdFile: string }
}

export const THIS_HOST: Host = { address: '127.0.0.1', namespace: null }
