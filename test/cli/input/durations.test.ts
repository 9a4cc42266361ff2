import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import type { Command, Option } from 'commander';
import { parseDuration } from '../../../src/base/times.ts';
import { LONGEST_TIMER_MS } from '../../../src/cli/input/numbers.ts';
import { buildProgram } from '../../../src/cli/program.ts';
import { OPTIONS } from '../../../src/server/config/options.ts';
import { loadConfig } from '../../../src/server/config/load.ts';
import { environmentName } from '../../../src/server/config/option-names.ts';

/** An option that looks like this takes a duration. */
const TAKES_TIME =
  /<(?:duration|time|ms|seconds|days)>|(?:-ms|seconds|days|ttl|timeout|interval|wait|every|window|after|age) <(?!cursor)/;
const TEXTS = ['90', '10m', '30d'];

function optionsOf(command: Command): Option[] {
  return [...command.options, ...command.commands.flatMap(optionsOf)];
}

test('a duration has a unit, or that of its option', () => {
  const texts = ['90', '1.5', '1e3', '500ms', '0.4ms', '90s', '10m', '1.1h', '30d'];
  const expected = [90, 1.5, 1000, 0.5, 0.0004, 90, 600, 3960, 2_592_000];
  assert.deepEqual(
    texts.map((text) => parseDuration(text, 's')),
    expected,
  );
  for (const text of ['', 'm', '-1', '10 m', '10M', '1w', '1e999', 'soon'])
    assert.ok(Number.isNaN(parseDuration(text, 's')), text);
});

test('every duration of a node takes 90, 10m and 30d, as a flag and as a variable', () => {
  const options = Object.entries(OPTIONS).filter(
    ([name, { flag, placeholder }]) => name.endsWith('Ms') || TAKES_TIME.test(`${flag} ${placeholder}`),
  );
  assert.ok(options.length >= 7);
  for (const [name, { flag }] of options) {
    const expected = [flag.endsWith('-ms') ? 90 : 90_000, 600_000, 2_592_000_000];
    const flags = flag.startsWith('mirror-') ? { 'mirror-from': 'localhost:9190' } : {};
    const ofFlag = TEXTS.map((text) => loadConfig({ flags: { ...flags, [flag]: text }, environment: {} }));
    const ofVariable = TEXTS.map((text) => loadConfig({ flags, environment: { [environmentName(flag)]: text } }));
    assert.deepEqual(
      ofFlag.map((config) => config[name as keyof typeof OPTIONS]),
      expected,
      flag,
    );
    assert.deepEqual(ofVariable, ofFlag, flag);
  }
});

test('every duration of a command takes 90, 10m and 30d', async () => {
  const terminal = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough(), environment: {} };
  const names = (await buildProgram([], terminal)).commands.map((command) => command.name());
  const program = await buildProgram(
    names.filter((name) => name !== 'serve'),
    terminal,
  );
  // A node reads the text of --base-every.
  const options = optionsOf(program).filter(({ flags, long }) => TAKES_TIME.test(flags) && long !== '--base-every');
  assert.ok(options.length >= 20);
  for (const option of options) {
    let expected = [90, 600, 2_592_000];
    if (option.long!.endsWith('-ms')) expected = [90, 600_000, LONGEST_TIMER_MS];
    if (option.long === '--days') expected = [90, 0.00694444444444444, 30];
    const parse = (text: string): unknown => option.parseArg?.<unknown>(text, undefined);
    assert.deepEqual(TEXTS.map(parse), expected, option.flags);
    for (const text of ['soon', '', '-1']) assert.throws(() => parse(text), /such as 90 .*, 10m or 30d/, option.flags);
  }
});
