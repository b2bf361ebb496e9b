/** How many processes restore a backup, unless the user has chosen. They also wait for the repository, so a small host gets more than it has cores. */
export function restoreProcesses(cores: number): number {
  return Math.min(Math.max(cores, 4), 16)
}
