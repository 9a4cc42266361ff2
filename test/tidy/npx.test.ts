import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { projectRoot } from './source-tree.ts';

/** Where Cairn is not installed, these fetch and run the package `cairn` of the registry, which is not ours. */
const FETCHES_BY_NAME =
  /\b(?:npx|bunx|dlx|npm (?:exec|x|install|i|add))(?:\s+-[\w-]*|\s+--allow-git=\w+)*\s+cairn(?![\w./-]*\.tgz)(?![\w-])/;

const ALLOWED = new Set([
  // Says where it is safe.
  'docs/operate/install.md',
  // Prints it only to a user who has just run Cairn in this way.
  'src/cli/command-name.ts',
]);

function filesOfUsers(root: string): string[] {
  const below = ['bench', 'bin', 'deploy', 'docs', 'proto', 'scripts', 'sim', 'src', 'workers'].flatMap((folder) =>
    fs.readdirSync(path.join(root, folder), { withFileTypes: true, recursive: true }),
  );
  return [...fs.readdirSync(root, { withFileTypes: true }), ...below]
    .filter((entry) => entry.isFile())
    .map((entry) => path.relative(root, path.join(entry.parentPath, entry.name)));
}

test('no text tells anybody to run the package cairn of the registry', () => {
  const root = projectRoot();
  const found = filesOfUsers(root).filter((file) =>
    FETCHES_BY_NAME.test(fs.readFileSync(path.join(root, file), 'utf8')),
  );
  assert.deepEqual(new Set(found), ALLOWED, 'write `cairn`, or `commandName()` in the output of a command');
});
