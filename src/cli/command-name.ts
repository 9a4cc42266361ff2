/**
 * Returns the command that the user types for this program. `npx cairn` does not put `cairn` on the
 * PATH of the user's shell, and in another folder it would install a stranger's package.
 */
export function commandName(environment: Readonly<Record<string, string | undefined>>): string {
  return environment['npm_command'] === 'exec' ? 'npx --no-install cairn' : 'cairn';
}
