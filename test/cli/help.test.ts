import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { runCli } from './run-cli.ts';

async function helpOf(...command: string[]): Promise<string> {
  return (await runCli([...command, '--help'])).out;
}

function headingsOf(help: string): string[] {
  return help.match(/^[A-Z][\w ,]+(?=:$)/gm) ?? [];
}

test('the help groups the commands under the headings of the guide', async () => {
  const guide = readFileSync(new URL('../../docs/guides/cli.md', import.meta.url), 'utf8');
  const section = guide.split('\n## ').find((text) => text.startsWith('Commands\n'))!;
  assert.deepEqual(headingsOf(await helpOf()), ['Options', ...section.match(/(?<=^### ).*/gm)!, 'Examples']);
});

test('the options of a command come before the connection options', async () => {
  const help = await helpOf('feed', 'create');
  assert.deepEqual(headingsOf(help), ['Options', 'Connection options', 'Examples']);
  assert.match(help, /--prefix <.*Connection options:.*--management <.*--url <.*--token-file </s);
});

test('-y is short for --yes', async () => {
  for (const command of [
    'del',
    'patch',
    'update',
    'restore',
    'auth replace-keys',
    'cluster upgrade',
    'mirror promote',
  ]) {
    assert.match(await helpOf(...command.split(' ')), /-y, --yes/, command);
  }
});

test('--prev and --previous are the same option', async () => {
  for (const command of [['watch'], ['feed', 'create', 'orders', '--prefix', 'orders/']]) {
    for (const flag of ['--prev', '--previous']) {
      assert.match((await runCli([...command, flag, '--keys-only'])).err, /cannot be used with option/);
    }
  }
});
