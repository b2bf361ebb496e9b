/*
 * The interfaces through which a command of `matriarchctl` reaches everything outside itself: its configuration, the terminal, the DCS, the members'
 * REST APIs, the built-in Raft group and PostgreSQL.
 */

import * as v from 'valibot'
import type { Member } from '../cluster/keys/member.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import * as s from '../cluster/text/schema.ts'
import type { Store } from '../dcs/tree/store.ts'
import type { LocalService } from '../http/local-server.ts'
import type { Budget, Clock, Random } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import type { AskOutcome } from '../raft/client/client.ts'
import type { HostRequest } from '../raft/node/requests.ts'
import type { UnreadSecret } from './configuration/unread-secrets.ts'
import type { SqlClient } from './sql/client.ts'

/** Everything that a command may use. A `Session` is one run of `matriarchctl`, not a database session. */
export interface Session {
  /** The name the tool was called by. */
  readonly program: string
  readonly version: string
  readonly config: CtlSettings
  readonly terminal: Terminal
  /** Files and programs on the user's machine. */
  readonly tools: Tools
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly stores: Stores
  readonly members: MemberApi
  readonly raft: RaftGroup
  readonly sql: SqlClient
  /** Aborts when the user presses Ctrl-C. */
  readonly signal: AbortSignal
  /** A session for a cluster that another configuration file describes, perhaps in another DCS. */
  withConfigFile(path: string): Promise<Session>
  /** Notes that a server refused or that the outcome is unknown. The exit code is then 3, except for patronictl. */
  recordFailure(): void
  /** Sets the exit code, for a command such as `status` that reports its result through that code. */
  exitWith(code: number): void
}

/** The settings that commands read. The rest of the configuration is for the DCS and the REST client. */
export interface CtlSettings {
  /** The default cluster. */
  readonly scope: string | null
  /** The agent's configuration file, if the user named none and the tool found it by itself. */
  readonly foundFile: string | null
  /** The REST URLs of the agents that the configuration names, which are its own and those of its Raft partners. */
  readonly agentUrls: readonly string[]
  /** The URL of a `matriarch observe` to ask instead of the agents. */
  readonly observerUrl?: string
  readonly citus: { readonly group: number; readonly database: string } | null
  /** The whole configuration from the file and the variables, including its secrets. */
  readonly document: JsonObject
  /**
   * The configuration as the user wrote it, with keys such as `password_file` in place of the secrets. A new configuration file is derived from it.
   */
  readonly written: JsonObject
  /** Set if the file of a secret could not be read. Reading that secret from this configuration throws, and `readable` is `document` without it. */
  readonly partial?: { readonly readable: JsonObject; readonly unread: readonly UnreadSecret[] }
  /** The member whose configuration file this is, or `null` if the file is only for the tool. */
  readonly member: LocalMember | null
  /** Set if the configuration is the file of `matriarch router`. The tool then has no DCS, and no right to change the cluster. */
  readonly router?: RouterHost
}

export interface RouterHost {
  /** The CA with which PgBouncer verifies the members' PostgreSQL. */
  readonly serverCa: string | null
}

export interface LocalMember {
  readonly name: string
  readonly dataDir: string
  /** `null` if the binaries are in PATH. */
  readonly binDir: string | null
  readonly superuser: string
  /** The superuser's password. If it is `null`, libpq looks for it by itself. */
  readonly password: string | null
  /** The superuser's libpq keywords for TLS and authentication. */
  readonly security?: Readonly<Record<string, string>>
  /** The role for standbys and base backups, if one is configured. */
  readonly replication: {
    readonly user: string
    readonly password: string | null
    readonly security?: Readonly<Record<string, string>>
  } | null
}

/** The operations of the tool on a cluster's keys. The tool never takes part in the cluster. */
export type ClusterStore = Pick<
  Store,
  'load' | 'loadGroups' | 'writeFailover' | 'writeConfig' | 'writeInitialize' | 'deleteSync' | 'deleteCluster'
>

/** The DCS clients, which are opened once for each cluster. */
export interface Stores {
  /** Names the DCS in error messages. */
  readonly description: string
  /** Its section of the configuration file. */
  readonly section: string
  /**
   * Opens the keys of a cluster, or of one of its Citus groups.
   * @throws {CtlError} if the DCS cannot be used, or is not reached within the budget
   */
  open(cluster: string, group: number | null, budget: Budget): Promise<ClusterStore>
  /** Returns the names of all clusters in the configured namespace, or `null` if the DCS does not list them. */
  clusters(budget: Budget): Promise<readonly string[] | null>
}

/** The member for which a request is meant. */
export interface Addressee {
  readonly name: string
  /** Another cluster may have a member of the same name. */
  readonly cluster?: string | undefined
  /** The member's address may lead to another member, so the request is sent only if the agent there reports this name. */
  readonly mustConfirmName?: boolean
}

export interface MemberCall {
  readonly method: 'GET' | 'POST' | 'PATCH' | 'DELETE'
  /** Replaces the path of the member's `api_url`; `null` keeps it. */
  readonly endpoint: string | null
  readonly body: JsonObject | null
  /** How long to wait for the answer. */
  readonly limitMs: number
  /** Only this member may carry out the request. It is not sent if another member answers at the address. */
  readonly only?: Addressee
  /** The request only reads, but the member answers it only with credentials. */
  readonly needsCredentials?: true
}

/** `not sent` means that the member certainly did not get the request. `unknown` means that it may have acted, or may still be acting. */
export type MemberAnswer =
  | { readonly kind: 'answered'; readonly status: number; readonly body: string }
  | { readonly kind: 'not sent'; readonly reason: string }
  | { readonly kind: 'unknown'; readonly reason: string }

/** The REST servers of members (spec ctl.md 2.6). Never rejects. */
export interface MemberApi {
  call(apiUrl: string, request: MemberCall): Promise<MemberAnswer>
  /** Milliseconds from this host to each member that answers. */
  roundTrips?(members: readonly Member[]): Promise<Readonly<Record<string, number>>>
}

export interface RaftMember {
  readonly address: string
  readonly isVoter: boolean
  /** It has `raft.voter: false`. Any other learner is about to become a voter. */
  readonly staysLearner?: true
  readonly isLeader: boolean
  /** Whether the member that reports the status is in contact with this one. */
  readonly isThere: boolean
  /** The last Raft log index that this member is known to have, or `null` if the member that reports the status does not know it. */
  readonly match: number | null
}

export type RaftStatus = s.Output<typeof RaftFigures> & { readonly members: readonly RaftMember[] }
export const RaftFigures = s.lazy(() =>
  s.object({
    /** The address of the member that reports this. `role` is its Raft role. */
    self: s.or(s.text, ''),
    role: s.or(s.text, ''),
    leader: s.orNull(s.text),
    term: s.or(s.number, 0),
    /** The last committed and the last applied index of the Raft log. */
    committed: s.or(s.number, 0),
    applied: s.or(s.number, 0),
    logLength: s.or(s.number, 0),
    /** The ID of the Raft group. It is `null` if the reporting member runs a release without group IDs. */
    group: v.fallback(v.nullish(s.text), null),
    /** Why the reporting member takes no part in a group, if it gives a reason. */
    waiting: v.fallback(v.nullish(s.text), null),
  }),
)

/** `under way` means that the change has begun or is done. `not now` is worth trying again. */
export type RaftAnswer =
  | { readonly kind: 'under way' }
  | { readonly kind: 'not now'; readonly reason: string }
  | { readonly kind: 'refused'; readonly reason: string }

/**
 * The built-in Raft group.
 * @throws {CtlError} if there is none, or none of its members answers
 */
export interface RaftGroup {
  status(budget: Budget): Promise<RaftStatus>
  change(action: 'add' | 'remove' | 'transfer', address: string, budget: Budget): Promise<RaftAnswer>
  /** Asks one member, with or without a majority. */
  ask(address: string, request: HostRequest, budget: Budget): Promise<AskOutcome>
}

/** The tool's input from and output to the user. Standard input need not be a terminal. */
export interface Terminal {
  /** Standard output is a terminal. */
  readonly isInteractive: boolean
  /** Standard error is a terminal: progress may be shown there. */
  readonly showsProgress: boolean
  /** The current width of standard output, if it is a terminal. */
  readonly width?: number | undefined
  /** Writes text. On a terminal, control characters are replaced by visible ones. */
  write(text: string): void
  writeError(text: string): void
  /** Clears the screen of standard output, or the current line of standard error. */
  clear(what: 'screen' | 'line'): void
  /** Prints `question` and reads one line; `null` at the end of input. */
  readLine(question: string): Promise<string | null>
  /** As `readLine`, without showing what is typed. */
  readSecret(question: string): Promise<string | null>
  /** Reads the rest of standard input. */
  readAll(maxBytes?: number): Promise<string>
}

/** Files and programs on the user's machine. */
export interface Tools {
  /** @throws {CtlError} where the file cannot be read, or is larger than `maxBytes`, by default 2 MiB */
  readFile(path: string, maxBytes?: number): Promise<string>
  /** @throws {CtlError} where the file cannot be written */
  writeFile(path: string, text: string): Promise<void>
  /** The value of an environment variable; an empty one counts as unset. */
  env(name: string): string | null
  /** Returns the path of a program that is in PATH, or `name` itself if it is the path of one. */
  which(name: string): string | null
  /** Keeps `text` in a private file while `use` works with it; removes it in the end, and when the tool is interrupted. */
  withTemporaryFile<T>(
    name: { readonly prefix: string; readonly suffix: string },
    text: string,
    use: (file: TemporaryFile) => Promise<T>,
  ): Promise<T>
  /** Runs a shell command line on the terminal, with one more argument. @returns its exit code */
  runWithTerminal(commandLine: string, argument: string): Promise<number>
  /**
   * Runs a shell command line without input, with its output on standard error. Ctrl-C does not reach it, but aborting `signal` ends it.
   * @returns its exit code, which is 128 plus the number of a signal that ended it
   */
  runCommand(commandLine: string, variables: Readonly<Record<string, string>>, signal: AbortSignal): Promise<number>
  /**
   * Runs work that has to clean up after itself. Meanwhile Ctrl-C, SIGTERM, SIGHUP and a closed output do not end the tool, but only abort
   * `interrupted`. A second Ctrl-C ends the tool.
   */
  withoutExit<T>(work: (interrupted: AbortSignal) => Promise<T>): Promise<T>
  /**
   * Serves the dashboard page and its requests to browsers on this machine, until the signal aborts.
   * @throws {CtlError} when the port cannot be used
   */
  serve(service: LocalService, signal: AbortSignal): Promise<void>
  /** Shows text through a pager. */
  page(program: string, args: readonly string[], text: string): Promise<void>
}

export interface TemporaryFile {
  readonly path: string
  read(): string
}
