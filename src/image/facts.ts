/** What a container finds where it runs. */
export interface ImageFacts {
  /** Of the container: the name of the member. */
  readonly hostName: string
  /** Under which the other members reach it. */
  readonly address: string
  /** What it may use. */
  readonly memoryMb: number
  readonly processors: number
  /** Versions of PostgreSQL in the image, that for new clusters first: `['17', '16']`. */
  readonly majors: readonly string[]
  /** Libraries of each that PostgreSQL can load when it starts, such as `pg_cron`. */
  readonly libraries: Readonly<Record<string, readonly string[]>>
  /** The versions whose minor release has the parameter `output_plugin_libraries`. */
  readonly restrictingPlugins?: readonly string[]
  /** Of the data on the volume; `null`: there are none. */
  readonly dataMajor: string | null
  /** An image can be built without it. */
  readonly hasWalG?: boolean
  /** The 58 of pgBackRest 2.58. */
  readonly pgBackRestMinor?: number
  /** Why `PAM_MODULE` cannot be loaded; `null`: it can, or is not set. */
  readonly pamError?: string | null
  /** The same for `OAUTH_VALIDATOR`, by version. */
  readonly validatorErrors?: Readonly<Record<string, string | null>>
  readonly nowMs: number
}

/** Where the member keeps what it is told: below `RW_DIR`, which may be in memory. */
export interface Places {
  readonly home: string
  readonly root: string
  readonly data: string
  readonly run: string
}
