import assert from 'node:assert/strict';
import { test } from 'node:test';
import { importsOf } from '../../tidy/imports.ts';
import { projectRoot, readSourceTree } from '../../tidy/source-tree.ts';

const OWN = 'src/plugins/models/';
const ALLOWED =
  /^(?:src\/plugins\/runtime\/(?:index|types)\.ts|src\/client\/index\.ts|src\/encoding\/(?:json\/.*|text\/path-spelling\.ts)|src\/base\/(?:parse-json|bigint-json|package-file)\.ts|protobufjs|node:(?:crypto|module|worker_threads))$/;

test('the plugin imports only the interface of plugins, the client, JSON code, protobufjs and three modules of Node.js', () => {
  // The other files are only targets, and scanning them takes seconds.
  const files = [...readSourceTree(projectRoot())];
  const imports = importsOf(new Map(files.map(([file, source]) => [file, file.startsWith(OWN) ? source : ''])));
  assert.ok(imports.some(({ target }) => target === 'src/plugins/runtime/types.ts'));
  const others = imports
    .map(({ from, target, specifier }) => ({ from, imported: target ?? specifier }))
    .filter(({ imported }) => !imported.startsWith(OWN) && !ALLOWED.test(imported));
  assert.deepEqual(others, []);
});
