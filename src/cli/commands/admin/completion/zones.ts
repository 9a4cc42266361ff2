import { Writable } from 'node:stream';
import type { Command } from 'commander';
import { fetchCluster, type ManagementOptions } from '../../../connect/call-management.ts';
import type { Terminal } from '../../../terminal/output.ts';
import type { Candidate } from './candidates.ts';

/** The shell waits for the answer. */
const TIMEOUT_MS = 1000;

/**
 * Asks the cluster that a line of `cairn cluster leader-zone` names for its zones. `words` are
 * those in front of the zone. Any failure gives no candidates, as a completion can't show errors.
 */
export async function zoneCandidates(
  words: readonly string[],
  terminal: Terminal,
  build: (words: readonly string[], terminal: Terminal) => Promise<Command>,
): Promise<Candidate[]> {
  const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() });
  const program = await build(words, { ...terminal, stdout: nowhere, stderr: nowhere });
  const command = subcommand(subcommand(program, 'cluster'), 'leader-zone');
  let found: Candidate[] = [];
  // The command's own action is replaced, so that a completion never changes anything.
  command.setOptionValue('timeoutMs', TIMEOUT_MS).action(async (_: unknown, options: ManagementOptions) => {
    const { zones } = await fetchCluster(options);
    found = (zones?.items ?? []).map(({ name, nodes }) => ({ word: name, description: nodes.join(', ') }));
  });
  const at = words.indexOf(command.name());
  const inFront = words.slice(0, at).toSpliced(words.lastIndexOf('cluster', at), 1);
  const line = ['cluster', command.name(), ...inFront, ...words.slice(at + 1)];
  await program.parseAsync(line, { from: 'user' }).catch(() => undefined);
  return found;
}

function subcommand(parent: Command, name: string): Command {
  return parent.commands.find((each) => each.name() === name)!;
}
