import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandInsteadOf, INSTEAD, SUBCOMMAND_INSTEAD } from '../../src/cli/foreign-commands.ts';
import { runCli } from './run-cli.ts';

test('a command of Redis or etcd is wrong usage, and the error names that of Cairn', async () => {
  for (const [word, meant] of [
    ['set', 'put KEY VALUE'],
    ['SET', 'put KEY VALUE'],
    ['GET', 'get'],
    ['member', 'node list'],
  ] as const) {
    const { code, err } = await runCli([word, 'user', '1']);
    assert.deepEqual([code, err], [2, `error: unknown command '${word}'; did you mean \`cairn ${meant}\`?\n`]);
  }
  assert.equal(commandInsteadOf('constructor'), null);
});

test('the replay of a feed names the command that does it', async () => {
  const { code, err } = await runCli(['feed', 'replay', 'orders']);
  assert.equal(code, 2);
  assert.equal(err, "error: unknown command 'replay'; did you mean `cairn feed resume NAME --since WHEN`?\n");
});

test('each suggestion is a command with flags that it has', async () => {
  for (const suggestion of [...Object.values(INSTEAD), ...SUBCOMMAND_INSTEAD.values()]) {
    const words = suggestion.split(' ');
    const command = words.filter((word) => /^[a-z]/.test(word));
    const { out } = await runCli([...command, '--help']);
    assert.ok(out.startsWith(['Usage: cairn', ...command].join(' ')), suggestion);
    for (const flag of words.filter((word) => word.startsWith('--'))) assert.ok(out.includes(flag), suggestion);
  }
});
