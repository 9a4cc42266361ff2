import { Option, type Command } from 'commander';
import { complete, startingWith, wordsOf, type Candidate } from './completion/candidates.ts';
import { SCRIPTS, type Shell } from './completion/scripts.ts';
import { write, type Terminal } from '../../terminal/output.ts';
import { readContexts } from '../../connect/contexts.ts';

/** Makes the program with the commands that these words name. */
type Build = (words: readonly string[], terminal: Terminal) => Promise<Command>;

export function defineCompletion(completion: Command, terminal: Terminal, build: Build): void {
  completion.registeredArguments[0]!.choices(Object.keys(SCRIPTS));
  completion
    .addOption(
      new Option(
        '--line <text>',
        'internal, used by the completion script: print the completions of this command line',
      ).hideHelp(),
    )
    .addHelpText(
      'after',
      `
Tab then completes commands, flags, their choices, files, the names of contexts, and the zones of
the cluster. \`cairn\` has to be on the PATH.

Examples:
  source <(cairn completion bash)       in ~/.bashrc
  source <(cairn completion zsh)        in ~/.zshrc, after compinit
  cairn completion fish > ~/.config/fish/completions/cairn.fish`,
    )
    .action(async (shell: Shell, { line }: { readonly line?: string }) => {
      await write(terminal, line === undefined ? SCRIPTS[shell] : await answer(terminal, line, build));
    });
}

async function answer(terminal: Terminal, line: string, build: Build): Promise<string> {
  const words = wordsOf(line).slice(1);
  // For an option in front of the command, `get` stands for the commands that talk to a node.
  const program = await build(words.length > 1 && words[0]!.startsWith('-') ? [...words, 'get'] : words, terminal);
  const contexts = (): Candidate[] =>
    [...readContexts(terminal).byName].map(([word, { url }]) => ({ word, description: url }));
  let found = complete(program, words, contexts);
  if (found === 'zones') {
    const { zoneCandidates } = await import('./completion/zones.ts');
    found = startingWith(await zoneCandidates(words.slice(0, -1), terminal, build), words.at(-1)!);
  }
  if (typeof found === 'string') return `${found}\n`;
  const lines = found.map(({ word, description }) => `${word}\t${description.replaceAll(/\s+/g, ' ')}\n`);
  return `words\n${lines.join('')}`;
}
