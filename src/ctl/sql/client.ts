/** A column of a result, with the OID of its type. */
export interface SqlColumn {
  readonly name: string
  readonly typeOid: number
}

/** Each value is in the text format that the server sent. */
export interface SqlRows {
  readonly kind: 'rows'
  readonly columns: readonly SqlColumn[]
  readonly rows: readonly (readonly (string | null)[])[]
  /** The last warning that the server sent while the SQL text ran. */
  readonly warning?: string
}

export interface SqlFailure {
  readonly kind: 'failed'
  /** This is `null` if the error did not come from a server. */
  readonly sqlState: string | null
  readonly message: string
}

export type SqlAnswer = SqlRows | { readonly kind: 'nothing to fetch' } | SqlFailure

export interface SqlSession {
  /** Runs one SQL statement or several, and returns the answer to the last one. */
  run(sql: string): Promise<SqlAnswer>
  close(): void
}

/** Connection parameters by the names that libpq gives them. */
export type Keywords = Readonly<Record<string, string>>

/** Opens connections to PostgreSQL. Never rejects. */
export interface SqlClient {
  connect(keywords: Keywords): Promise<{ readonly kind: 'connected'; readonly session: SqlSession } | SqlFailure>
}
