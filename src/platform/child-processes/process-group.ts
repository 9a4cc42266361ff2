/** Kills what is left of the process group that `leader` has begun. Windows has no groups. */
export function killGroup(leader: number): void {
  try {
    process.kill(-leader, 'SIGKILL');
  } catch {
    // The group is empty already.
  }
}
