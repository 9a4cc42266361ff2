import assert from 'node:assert/strict';
import { test } from 'node:test';
import { repeatedFlagWarnings } from '../../../src/cli/input/repeated-flags.ts';
import { buildProgram } from '../../../src/cli/program.ts';
import { runCli } from '../run-cli.ts';

/** Gives a flag once for each text, without running the command. Returns its value and the number of warnings. */
async function parse(line: string, ...texts: string[]): Promise<[string, number]> {
  const names = line.split(' ');
  const flag = names.pop()!;
  const { stdin, stdout, stderr } = process;
  let command = await buildProgram(names, { stdin, stdout, stderr, environment: {} });
  for (const name of names) command = command.commands.find((each) => each.name() === name)!;
  command.parseOptions(texts.flatMap((text) => [flag, text]));
  const option = command.options.find(({ long }) => long === flag)!;
  return [String(command.getOptionValue(option.attributeName())), repeatedFlagWarnings(command).length];
}

test('a list takes the values of all its flags', async () => {
  const ofServe = ['feed-allow', 'cors-origin', 'allow-host', 'mirror-prefix', 'plugin'].map(
    (flag) => `serve --${flag}`,
  );
  for (const line of [
    ...ofServe,
    'user set --roles',
    'cert node --host',
    'doctor --ports',
    'playground --zones',
    'query --sort',
    'ls --also',
  ]) {
    assert.deepEqual(await parse(line, '1', '2'), ['1,2', 0], line);
  }
  assert.deepEqual(await parse('playground --zones', 'a,b', 'b,c'), ['a,b,c', 0]);
  assert.equal((await parse('aggregate --sum', 'a', 'b'))[1], 0);
});

test('any other flag takes its last value, with a warning if the values differ', async () => {
  for (const line of [
    'del --prefix',
    'feed create --prefix',
    'range --limit',
    'get --endpoints',
    'serve --join',
    'serve --data-dir',
  ]) {
    assert.deepEqual(await parse(line, '1', '2'), ['2', 1], line);
    assert.deepEqual(await parse(line, '2', '2'), ['2', 0], line);
  }
});

test('an empty value clears a list, with a warning', async () => {
  assert.deepEqual(await parse('serve --cors-origin', '*', ''), ['', 1]);
  assert.deepEqual(await parse('user set --roles', 'admin', '', 'reader'), ['reader', 1]);
});

test('the warning names the flag, and not its values', async () => {
  const { code, err } = await runCli(['import', '--dry-run', '--token=secret1', '--token', 'secret2'], '{"a":1}');
  assert.match(err, /^warning: --token is given more than once/);
  assert.doesNotMatch(err, /secret\d/);
  assert.equal(code, 0);
});
