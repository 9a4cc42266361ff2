import { AuthError } from '../../../client/errors.ts';
import { confirm, requireYesOrTerminal } from '../../terminal/questions.ts';
import type { ConnectionOptions, OutputOptions } from '../../connect/connection-options.ts';
import { withClient } from '../../connect/connection.ts';
import { keyCell, say, writeRecord, type Terminal } from '../../terminal/output.ts';
import { startProgress } from '../../terminal/progress.ts';

/** Counts the keys with a prefix, asks for confirmation, and deletes the counted keys. */
export async function runDeleteRange(
  terminal: Terminal,
  prefix: Uint8Array,
  options: ConnectionOptions & OutputOptions & { readonly yes?: true; readonly dryRun?: true },
): Promise<void> {
  if (!options.dryRun) requireYesOrTerminal(terminal, options);
  await withClient({ ...options, isBulk: true }, async (client) => {
    const { count, revision } = await client.count({ prefix });
    if (options.dryRun) return writeRecord(terminal, options.output, { matched: count, revision });
    const keys = prefix.length === 0 ? 'all keys' : `the keys that begin with ${JSON.stringify(keyCell(prefix))}`;
    if (count > 0) await confirm(terminal, options, `Delete ${keys}? There are ${count}.`, 'Nothing was deleted.');
    const progress = startProgress(terminal, 'deleting', count);
    let deleted = 0;
    try {
      const onProgress = (done: number): void => progress.update((deleted = done));
      await client.deleteRange({ prefix, revision, onProgress });
    } catch (error) {
      progress.stop();
      if (error instanceof AuthError && deleted === 0) say(terminal, 'Nothing was deleted.');
      else say(terminal, `${deleted} of ${count} keys are deleted. Run the command again to continue.`);
      throw error;
    }
    progress.stop();
    if (deleted < count) {
      say(
        terminal,
        `${count - deleted} keys were skipped, because they were rewritten, ` +
          'were deleted or expired while the command ran.',
      );
    }
    await writeRecord(terminal, options.output, { deleted, revision });
  });
}
