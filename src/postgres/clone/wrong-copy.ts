import type { Config } from '../../config/types.ts'
import { peekSystemIdentifier } from '../control-data.ts'
import { dataDirectoryVersion, majorName, majorOf, type ServerVersion } from '../version.ts'

/**
 * A backup tool restores what it was told to: after a major upgrade the old version, with a wrong stanza another cluster. Started as a
 * replica it would end the agent, so it is found out before.
 * @param expected the cluster's system identifier; `null`: not known
 * @returns why it cannot be used; `null`: nothing speaks against it
 */
export async function wrongCopy(
  { postgresql: { dataDir } }: Config,
  expected: string | null,
  binaries: ServerVersion,
): Promise<string | null> {
  const version = dataDirectoryVersion(dataDir)
  if (version !== 0 && binaries !== 0 && version !== majorOf(binaries))
    return `it has made a copy for PostgreSQL ${majorName(version)}, and PostgreSQL ${majorName(binaries)} runs here`
  const found = await peekSystemIdentifier(dataDir)
  if (expected !== null && found !== null && found !== expected)
    return `it has made a copy of another cluster (system identifier ${found} instead of ${expected})`
  return null
}
