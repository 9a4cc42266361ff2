import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandInsteadOf, INSTEAD } from '../../src/cli/foreign-commands.js';
import { runCli } from './run-cli.js';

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

test('each suggestion is a command with flags that it has', async () => {
  for (const suggestion of Object.values(INSTEAD)) {
    const words = suggestion.split(' ');
    const command = words.filter((word) => /^[a-z]/.test(word));
    const { out } = await runCli([...command, '--help']);
    assert.ok(out.startsWith(['Usage: cairn', ...command].join(' ')), suggestion);
    for (const flag of words.filter((word) => word.startsWith('--'))) assert.ok(out.includes(flag), suggestion);
  }
});
