import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import test, { type TestContext } from 'node:test';
import { loadConfig } from '../../../src/server/config/load.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

const DEFAULTS = { module: '', options: {}, tokenFile: '', memoryMb: 256 };
const FILE = `plugins:
  bank:
    module: ./bank.mjs
    options: { fee: 0.5, open: true, accounts: [a] }
    token-file: ~/bank.token
    memory-mb: 64
  models:
`;
const BANK = {
  name: 'bank',
  module: './bank.mjs',
  options: { fee: 0.5, open: true, accounts: ['a'] },
  tokenFile: join(homedir(), 'bank.token'),
  memoryMb: 64,
};

function fileWith(t: TestContext, text: string): string {
  const file = join(temporaryDirectory(t), 'cairn.yaml');
  writeFileSync(file, text);
  return file;
}

test('a node has no plugins unless a flag, the variable or the file names them', (t) => {
  const both = [
    { ...DEFAULTS, name: 'bank', module: './a=b.mjs' },
    { ...DEFAULTS, name: 'models' },
  ];
  assert.deepEqual(loadConfig({ flags: {}, environment: {} }).plugins, []);
  assert.deepEqual(loadConfig({ flags: {}, environment: {}, file: fileWith(t, 'plugins:\n') }).plugins, []);
  assert.deepEqual(loadConfig({ flags: { plugins: 'bank=./a=b.mjs,models' }, environment: {} }).plugins, both);
  assert.deepEqual(loadConfig({ flags: {}, environment: { CAIRN_PLUGINS: 'bank=./a=b.mjs, models' } }).plugins, both);
  const list = fileWith(t, 'plugins: [bank=./a=b.mjs, models]');
  assert.deepEqual(loadConfig({ flags: {}, environment: {}, file: list }).plugins, both);
  assert.deepEqual(loadConfig({ flags: {}, environment: {}, file: fileWith(t, FILE) }).plugins, [BANK, both[1]]);
});

test('a flag or the variable chooses the plugins, and each keeps its settings from the file', (t) => {
  const file = fileWith(t, FILE);
  assert.deepEqual(loadConfig({ flags: {}, environment: { CAIRN_PLUGINS: 'bank' }, file }).plugins, [BANK]);
  const { plugins } = loadConfig({ flags: { plugins: 'bank=other' }, environment: { CAIRN_PLUGINS: 'models' }, file });
  assert.deepEqual(plugins, [{ ...BANK, module: 'other' }]);
  assert.deepEqual(loadConfig({ flags: { plugins: '' }, environment: {}, file }).plugins, []);
});

test('a CAIRN_PLUGINS of another program is ignored with a warning', () => {
  for (const value of ['1', '/opt/cairn/plugins', 'red,green']) {
    const warnings: string[] = [];
    const config = loadConfig({
      flags: {},
      environment: { CAIRN_PLUGINS: value },
      warn: (text) => warnings.push(text),
    });
    assert.deepEqual(config.plugins, []);
    assert.match(warnings.join(), /^CAIRN_PLUGINS is ignored/);
  }
  assert.throws(() => loadConfig({ flags: {}, environment: { CAIRN_PLUGINS: 'models,red' } }), /CAIRN_PLUGINS: red:/);
});

test('a wrong flag says what was expected', () => {
  for (const [plugins, message] of [
    ['./bank.mjs', /^--plugin: expected a name .* as in bank=\.\/bank\.mjs, found "\.\/bank\.mjs"/],
    ['bank', /^--plugin: bank: the plugin needs a module/],
    ['models=', /^--plugin: models: the plugin needs a module/],
    ['a=x,a=y', /name a is used twice/],
    [Array.from({ length: 33 }, (_, i) => `p${i}=x`).join(), /at most 32 plugins/],
  ] as const) {
    assert.throws(() => loadConfig({ flags: { plugins }, environment: {} }), { code: 'configuration', message });
  }
});

test('a wrong setting in the file names its plugin and its place', (t) => {
  for (const [text, message] of [
    ['bank: ./bank.mjs', /plugins: bank: expected a mapping with module, options, token-file, memory-mb, found text/],
    ['bank: { options: {} }', /plugins: bank: the plugin needs a module/],
    ['bank: { module: x, tokenFile: t }', /found "tokenFile"; did you mean "token-file"/],
    ['models: { score: [] }', /found "score"; .* below "options"/],
    ['bank: { module: x, memory-mb: 1 }', /plugins: bank: memory-mb: expected an integer from 32/],
    ['bank: { module: [x] }', /bank: module: expected a path, found a list/],
    ['bank: { module: x, options: [1] }', /bank: options: expected a mapping, found a list/],
    ['bank: { module: x, options: { limit: .inf } }', /bank: options: .* at "limit"/],
    ['- bank: { module: x }', /plugins: write each plugin as a "name:" line, without a leading "-"/],
    ['a/b: { module: x }', /plugins: expected a name/],
  ] as const) {
    const file = fileWith(t, `plugins:\n  ${text}\n`);
    assert.throws(() => loadConfig({ flags: {}, environment: {}, file }), { code: 'configuration', message }, text);
  }
});
