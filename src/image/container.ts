/** The configuration depends on these facts about the container and its image. */
export interface ImageFacts {
  /** The container's host name becomes the member's name. */
  readonly hostName: string
  /** The other members reach this one at this address. */
  readonly address: string
  /** The container may use this much memory and this many processors. */
  readonly memoryMb: number
  readonly processors: number
  /** The image has these major versions, such as `['17', '16']`. New clusters get the first. */
  readonly majors: readonly string[]
  /** Lists the shared libraries of each major version, such as `pg_cron`. */
  readonly libraries: Readonly<Record<string, readonly string[]>>
  /** The versions whose minor release has the parameter `output_plugin_libraries`. */
  readonly majorsRestrictingPlugins?: readonly string[]
  /** The major version of the data on the volume, or `null` if there are none. */
  readonly dataMajor: string | null
  /** An image can be built without WAL-G. */
  readonly hasWalG?: boolean
  /** This is 58 for pgBackRest 2.58. */
  readonly pgBackRestMinor?: number
  /** Why `PAM_MODULE` cannot be loaded. It is `null` if the module loads or is not set. */
  readonly pamError?: string | null
  /** Why `OAUTH_VALIDATOR` cannot be loaded, for each major version. */
  readonly validatorErrors?: Readonly<Record<string, string | null>>
  readonly nowMs: number
}

/** These are the member's directories. The generated files go below `run` (`RW_DIR`), which may be in memory. */
export interface Places {
  readonly home: string
  readonly root: string
  readonly data: string
  readonly run: string
}

export interface Container {
  readonly facts: ImageFacts
  readonly places: Places
  /** The major version that it runs. */
  readonly major: string
}

/** A file that the image writes before the agent starts. */
export interface WrittenFile {
  readonly path: string
  readonly text: string
}
