import type { Config } from '../../config/types.ts'
import { peekSystemIdentifier } from '../control-data.ts'
import { dataDirectoryVersion, majorName, majorOf, type ServerVersion } from '../version.ts'

/**
 * A backup tool restores whatever it is told to: the old version after a major upgrade, or another cluster with a wrong stanza. Starting
 * such a copy as a replica would end the agent, so it is checked first.
 * @param expected the cluster's system identifier; `null`: not known
 * @returns why the copy cannot be used; `null`: no mismatch was found
 */
export async function whyCopyMismatches(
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
