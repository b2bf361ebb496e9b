/** A host in a test: either this machine, or a network namespace on it that simulates another machine. */
export interface Host {
  readonly address: string
  /** The name of the network namespace, as in `ip netns`, or `null` for that of the lab itself. */
  readonly namespace: string | null
  /** The host's own disk and boot ID. The disk has the same path on all hosts, as a tablespace requires. */
  readonly volume?: { readonly disk: string; readonly path: string; readonly bootIdFile: string }
}

export const THIS_HOST: Host = { address: '127.0.0.1', namespace: null }
