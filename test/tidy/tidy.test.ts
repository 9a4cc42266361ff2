import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { importCycles } from './import-cycles.ts';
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
import { ruleNames, ruleNameViolations } from './rule-names.ts';
import { projectRoot, readSourceTree } from './source-tree.ts';

const root = projectRoot();
const tree = readSourceTree(root);

test('the tidy rules read the sources of the project', () => {
  assert.ok(tree.has('src/main.ts'), 'expected src/main.ts among the files read');
  assert.ok(tree.has('test/tidy/tidy.test.ts'), 'expected this test among the files read');
});

test('every import points downward', () => {
  assert.deepEqual(arrowViolations(tree), []);
});

test('every import names the source of its module', () => {
  assert.deepEqual(importsOfBuiltNames(tree), []);
});

test('no module imports itself through other modules', () => {
  assert.deepEqual(importCycles(tree), []);
});

test('every module is used', () => {
  assert.deepEqual(deadModules(tree), []);
});

test('clocks, timers, randomness and I/O are used through ports below platform/', () => {
  assert.deepEqual(bannedUses(tree), []);
});

test('the client and the console use nothing that bundlers or browsers may lack', () => {
  assert.deepEqual(unportableUses(tree), []);
});

test('files and folders have names in kebab-case that say what they hold', () => {
  assert.deepEqual(badNames(tree), []);
});

test('an exported name has one value', () => {
  assert.deepEqual(ambiguousExports(tree), []);
});

test('no test is focused, skipped or left to do', () => {
  assert.deepEqual(unevenTests(tree), []);
});

test('the top folder holds only what belongs there', () => {
  const gitignore = fs.readFileSync(path.join(root, '.gitignore'), 'utf8');
  assert.deepEqual(strayTopLevel(fs.readdirSync(root), gitignore), []);
});

test('comments cite rules that src/RULES.md lists, and each rule has a test', () => {
  const names = ruleNames(fs.readFileSync(path.join(root, 'src/RULES.md'), 'utf8'));
  assert.ok(names.length > 40, `expected the rules in src/RULES.md, found ${names.length}`);
  const data = path.join(root, 'test/data/raft');
  const scripts = fs.readdirSync(data).map((name) => fs.readFileSync(path.join(data, name), 'utf8').split('\n')[0]!);
  assert.deepEqual(ruleNameViolations(tree, names, scripts), []);
});
