import assert from 'node:assert/strict';
import test from 'node:test';
import { importCycles } from './import-cycles.ts';
import { ruleNames, ruleNameViolations } from './rule-names.ts';
import {
  ambiguousExports,
  arrowViolations,
  badNames,
  bannedUses,
  deadModules,
  importsOfBuiltNames,
  strayTopLevel,
  unevenTests,
  unportableUses,
} from './rules.ts';
import type { SourceTree } from './source-tree.ts';

// Each rule finds what is planted, and nothing in the same tree without it.

function treeOf(files: Readonly<Record<string, string>>): SourceTree {
  return new Map(Object.entries(files));
}

const clean = treeOf({
  'src/main.ts': `import { Engine } from './storage/engine/engine.ts';\nimport { disk } from './platform/node-disk.ts';\nimport './replication/groups/group.ts';\nnew Engine(disk);`,
  'src/cli/cairn.ts': `await import('../main.ts');`,
  'src/client/index.ts': `export const client = 1;`,
  'src/storage/engine/engine.ts': `import { merge } from '../lsm/merge.ts';\nexport class Engine {}`,
  'src/storage/lsm/merge.ts': `import type { Bytes } from '../../base/bytes.ts';\nexport const merge = 1;`,
  'src/base/bytes.ts': `export type Bytes = Uint8Array;`,
  'src/platform/node-disk.ts': `import fs from 'node:fs';\nexport const disk = fs;\nsetTimeout(() => Date.now(), 1);`,
  'src/replication/groups/group.ts': `import type { Engine } from '../../storage/engine/engine.ts';\nexport const group = 1;`,
  'workers/lsm-worker.ts': `import '../src/storage/lsm/merge.ts';`,
  'src/console/main.tsx': `import type { Bytes } from '../base/bytes.ts';\nimport './view.tsx';\nsetTimeout(() => {}, 1);`,
  'src/console/view.tsx': `export const view = 1;`,
});

function withFile(file: string, source: string): SourceTree {
  return new Map([...clean, [file, source]]);
}

test('a clean tree breaks no rule', () => {
  for (const rule of [arrowViolations, importCycles, deadModules, bannedUses, badNames, unevenTests])
    assert.deepEqual(rule(clean), [], rule.name);
});

test('an import that ends in .js is found, unless it names generated code', () => {
  const source = `import './bytes.js';\nimport './bytes.ts';\nimport './generated/wire.js';`;
  assert.deepEqual(importsOfBuiltNames(withFile('src/base/x.ts', source)), [
    'src/base/x.ts:1 imports ./bytes.js: name the source, src/base/bytes.ts',
  ]);
});

const ARROWS: readonly (readonly [string, string, string])[] = [
  ['an import upward', 'src/storage/lsm/x.ts', `import { Engine } from '../engine/engine.ts';`],
  ['a type imported upward', 'src/base/x.ts', `import type { merge } from '../storage/lsm/merge.ts';`],
  ['an export upward', 'src/storage/engine/x.ts', `export { group } from '../../replication/groups/group.ts';`],
  ['a lazy import upward', 'src/storage/engine/x.ts', `await import('../../replication/groups/group.ts');`],
  ['an import for its effect upward', 'src/storage/engine/x.ts', `import '../../replication/groups/group.ts';`],
  ['an import over several lines', 'src/storage/lsm/x.ts', `import {\n  Engine,\n} from '../engine/engine.ts';`],
  ['an import between siblings', 'src/storage/log/x.ts', `import '../engine/engine.ts';`],
  ['platform imported below main', 'src/storage/engine/x.ts', `import '../../platform/node-disk.ts';`],
  ['platform imported by the API', 'src/server/api/x.ts', `import '../../platform/node-disk.ts';`],
  ['platform importing the groups', 'src/platform/x.ts', `import '../replication/groups/group.ts';`],
  ['a worker imported', 'src/main.ts', `import '../workers/lsm-worker.ts';`],
  ['a worker that reaches above the engine', 'workers/x.ts', `import '../src/replication/groups/group.ts';`],
  ['the client on the engine', 'src/client/x.ts', `import '../storage/engine/engine.ts';`],
  ['the engine on the client', 'src/storage/engine/x.ts', `import '../../client/index.ts';`],
  ['a feed on the client', 'src/streams/feeds/x.ts', `import '../../client/index.ts';`],
  ['a mirror on more than the connection', 'src/streams/mirror/x.ts', `import '../../client/index.ts';`],
  ['main on the command line', 'src/main.ts', `import './cli/cairn.ts';`],
  ['code of a node in the console', 'src/console/x.ts', `import { merge } from '../storage/lsm/merge.ts';`],
  ['code of a node beside its types', 'src/console/x.ts', `import { type Bytes } from '../base/bytes.ts';`],
  ['code of a node in a folder for browsers', 'src/client/management/x.ts', `import { b } from '../../base/bytes.ts';`],
  ['the console in a node', 'src/server/api/x.ts', `import { view } from '../../console/view.tsx';`],
  ['a folder in no layer', 'src/things/x.ts', `import '../base/bytes.ts';`],
];
for (const [name, file, source] of ARROWS) {
  test(`the arrow rule finds ${name}`, () => {
    assert.equal(arrowViolations(withFile(file, source)).length, 1);
  });
}

test('the arrow rule finds platform importing the streams or the database', () => {
  for (const layer of ['streams/backup', 'database/access']) {
    const tree = treeOf({ 'src/platform/x.ts': `import '../${layer}/y.ts';`, [`src/${layer}/y.ts`]: '' });
    assert.equal(arrowViolations(tree).length, 1);
  }
});

test('the cycle rule finds a cycle that a type closes, and accepts two ways to one module', () => {
  const files = { 'src/a.ts': `import './b.ts';\nimport './c.ts';`, 'src/b.ts': `import './c.ts';` };
  assert.deepEqual(importCycles(treeOf({ ...files, 'src/c.ts': '' })), []);
  assert.deepEqual(importCycles(treeOf({ ...files, 'src/c.ts': `import type { A } from './a.ts';` })), [
    'src/a.ts -> src/b.ts -> src/c.ts -> src/a.ts',
  ]);
});

test('the arrow rule finds sources that use tests and benchmarks', () => {
  const planted = new Map([
    ...clean,
    ['test/oracle.ts', 'export {};'],
    ['bench/rows.ts', 'export {};'],
    ['src/storage/engine/x.ts', `import '../../../test/oracle.ts';\nimport '../../../bench/rows.ts';`],
  ]);
  assert.equal(arrowViolations(planted).length, 2);
});

test('the arrow rule is not misled by comments and strings', () => {
  const source = `// import '../engine/engine.ts'\n/* from '../engine/engine.ts' */\nexport const text = "import '../engine/engine.ts'";\nexport const t = \`\${1} from '../engine/engine.ts'\`;`;
  assert.deepEqual(arrowViolations(withFile('src/storage/lsm/x.ts', source)), []);
});

test('the dead-module rule finds a module that nobody imports', () => {
  assert.deepEqual(deadModules(withFile('src/storage/lsm/x.ts', 'export {};')), [
    'src/storage/lsm/x.ts is reached from no entry point of the product',
  ]);
});

test('the dead-module rule finds modules that import only each other', () => {
  const planted = new Map([
    ...clean,
    ['src/storage/lsm/x.ts', `import './y.ts';`],
    ['src/storage/lsm/y.ts', `import './x.ts';`],
  ]);
  assert.equal(deadModules(planted).length, 2);
});

test('the dead-module rule does not take a test for a user', () => {
  const planted = new Map([...clean, ['src/storage/lsm/x.ts', ''], ['test/lsm/x.test.ts', `import './x.ts';`]]);
  assert.equal(deadModules(planted).length, 1);
});

test('the dead-module rule finds a test helper without a test', () => {
  assert.deepEqual(deadModules(withFile('test/lsm/oracle.ts', '')), [
    'test/lsm/oracle.ts is reached from no test and no benchmark',
  ]);
});

test('the dead-module rule follows paths given to new URL', () => {
  const planted = new Map([
    ...clean,
    ['test/a.test.ts', `fork(new URL('./child.ts', import.meta.url));`],
    ['test/child.ts', ''],
  ]);
  assert.deepEqual(deadModules(planted), []);
});

const BANNED = [
  'export const t = Date.now();',
  'export const t = new Date();',
  'export const t = performance.now();',
  'export const t = process.hrtime.bigint();',
  'export const r = Math.random();',
  'export const r = crypto.randomUUID();',
  'setTimeout(() => {}, 1);',
  'globalThis.setImmediate(() => {});',
  'export const t = `${Date.now()}`;',
  `import fs from 'node:fs';`,
  `import { readFile } from 'fs/promises';`,
  `import net from "node:net";`,
  `import { Worker } from 'node:worker_threads';`,
  `const { setTimeout: after } = await import('node:timers/promises');`,
];
for (const source of BANNED) {
  test(`the port rule finds: ${source}`, () => {
    for (const file of [
      'src/base/x.ts',
      'src/storage/engine/x.ts',
      'src/server/api/http/x.ts',
      'src/client/x.ts',
      'src/server/config/x.ts',
    ]) {
      const found = bannedUses(withFile(file, source));
      assert.ok(found.length > 0 && found.every((line) => line.startsWith(file)), file);
    }
    for (const file of ['src/platform/x.ts', 'src/cli/x.ts', 'test/x.ts', 'workers/x.ts'])
      assert.deepEqual(bannedUses(withFile(file, source)), []);
  });
}

test('the port rule is not misled by comments, strings and methods', () => {
  const source = `// Date.now()\nexport const s = 'Math.random()';\nclock.setTimeout(1);\nexport const re = /Date.now'/;\nexport const n = 6 / 2;`;
  assert.deepEqual(bannedUses(withFile('src/storage/lsm/x.ts', source)), []);
});

test('the name rule finds camelCase and names that say nothing', () => {
  for (const file of [
    'src/storage/lsm/rowKey.ts',
    'src/storage/lsm/Row.ts',
    'src/base/utils.ts',
    'src/storage/lsm/table-helper.ts',
    'src/misc/x.ts',
  ]) {
    assert.equal(badNames(withFile(file, '')).length, 1, file);
  }
});

test('the test rule finds focused and skipped tests', () => {
  for (const mark of ['only', 'skip', 'todo'])
    assert.equal(unevenTests(withFile('test/x.test.ts', `test.${mark}('x', () => {});`)).length, 1);
});

test('the top-level rule finds a stray file, unless git ignores it', () => {
  const entries = ['package.json', 'src', '.ci', 'notes.txt', 'data', 'cairn-kv-1.0.0.tgz'];
  assert.deepEqual(strayTopLevel(entries, '/data/\n*.tgz\n'), ['notes.txt does not belong into the top folder']);
});

test('the citation rule finds names that are not listed, and rules without a test', () => {
  const names = ruleNames('- **one-way**: a\n- **two-ways**: b\n');
  const test = `test('Rules one-way and two-ways: both', () => {});`;
  const found = (comment: string, title = test): string[] =>
    ruleNameViolations(
      new Map([
        ['src/x.ts', comment],
        ['test/x.test.ts', title],
      ]),
      names,
      [],
    );
  assert.deepEqual(found('// (rule one-way, and the rule of thumb)'), []);
  assert.equal(found('// As rule\n// three-ways says.').length, 1);
  assert.equal(found('/** Rules one-way and three-ways. */').length, 1);
  assert.equal(found('// rule one-way', `test('one way', () => {});`).length, 2);
});

test('a constant that two files export is found, unless both define it by the same line', () => {
  const found = (a: string, b: string): string[] =>
    ambiguousExports(treeOf({ 'src/a.ts': `export const ${a}`, 'src/b.ts': `export const ${b}` }));
  const violation = ['src/a.ts and src/b.ts export MAX with different values; rename one'];
  assert.deepEqual(found('MAX = 1;', 'MAX: number = 2;'), violation);
  assert.deepEqual(found('MAX = {\n  keys: 1,\n};', 'MAX = {\n  keys: 2,\n};'), violation);
  assert.deepEqual(found('MAX = 1;', 'MAX: number = 1;'), []);
  assert.deepEqual(found('MAX = 1;', 'MAX_KEYS = 2;'), []);
});

test('a function or class that two files export is found, but an overload is not', () => {
  const overloaded = 'export function open(): void;\nexport function open(name?: string): void {}';
  assert.deepEqual(ambiguousExports(treeOf({ 'src/a.ts': overloaded, 'src/b.ts': 'function open() {}' })), []);
  for (const other of ['async function* open() {}', 'abstract class open {}', 'const open = 1;']) {
    assert.deepEqual(ambiguousExports(treeOf({ 'src/a.ts': overloaded, 'src/b.ts': `export ${other}` })), [
      'src/a.ts and src/b.ts export open with different values; rename one',
    ]);
  }
});

test('`using` is found in what the client imports, and a new built-in in what browsers load', () => {
  const source = 'using file = open();\nPromise.withResolvers();';
  const tree = treeOf({
    'src/client/index.ts': `import '../base/shared.ts';`,
    'src/base/shared.ts': source,
    'src/base/server-only.ts': source,
    'src/console/page.ts': source,
  });
  const places = unportableUses(tree).map((violation) => violation.split(' ')[0]);
  assert.deepEqual(places, ['src/base/shared.ts:1', 'src/console/page.ts:1', 'src/console/page.ts:2']);
});
