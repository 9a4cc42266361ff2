import assert from 'node:assert/strict';
import { readdirSync, writeFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import test from 'node:test';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { brokenLinks, linksOf } from './links.ts';
import { read } from './pages.ts';

const root = projectRoot();
const FOLDERS = ['.ci', 'bench', 'bin', 'deploy', 'docs', 'proto', 'scripts', 'sim', 'src', 'test', 'workers'];
/** These have the files of earlier releases and of other people, or what a build writes. */
const FOREIGN = /^(test\/fixtures\/[^/]+\/|test\/data\/|src\/encoding\/codec\/generated\/)/;

function filesIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const name = posix.join(folder, entry.name);
    if (entry.isFile()) return [name];
    const isWalked = entry.isDirectory() && (folder !== '.' || FOLDERS.includes(name)) && !FOREIGN.test(`${name}/`);
    return isWalked ? filesIn(name) : [];
  });
}

const files = filesIn('.');
const pages = files.filter((file) => file.endsWith('.md'));
const manual = pages.filter((page) => /^((docs\/)?README\.md|docs\/(guides|operate|reference)\/)/.test(page));

test('a missing file and a missing heading are found, but nothing in code', (t) => {
  const folder = temporaryDirectory(t);
  const good = '[a](#the-cairn-command) [b](a.md#limits-1) [c](https://example.com) `[d](no.md)`';
  const headings = '# The `cairn` command\n## Limits\n## Limits\n```\n# comment [e](no.md)\n```';
  writeFileSync(join(folder, 'a.md'), `${headings}\n${good} [two\nlines](b.md) [f](#comment)`);
  assert.deepEqual(brokenLinks(folder, linksOf(folder, 'a.md')), ['there is no b.md', 'a.md has no heading #comment']);
});

test('every relative link of every page leads to a file and a heading', () => {
  assert.ok(manual.length > 20 && pages.length > manual.length, `expected all pages, found ${pages.join()}`);
  const broken = pages.flatMap((page) => brokenLinks(root, linksOf(root, page)).map((text) => `${page}: ${text}`));
  assert.deepEqual(broken, []);
});

test('every page that code, messages and configurations name exists', () => {
  const texts = files.filter((file) => /(\.(tsx?|m?js|md|proto|ya?ml|json|cfg|conf|service)|Dockerfile)$/.test(file));
  const broken = texts.flatMap((text) => {
    const named = read(text).matchAll(/(?<![\w/])(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g);
    const links = Array.from(named, ([, file, anchor]) => ({ file: file!, anchor }));
    return brokenLinks(root, links).map((problem) => `${text}: ${problem}`);
  });
  assert.deepEqual(broken, []);
});

test('the index links to every page of docs/', () => {
  const linked = new Set(['docs/README.md', ...linksOf(root, 'docs/README.md').map(({ file }) => file)]);
  assert.deepEqual(
    pages.filter((page) => page.startsWith('docs/') && !linked.has(page)),
    [],
  );
});

test('the links of the manual stay within the npm package', () => {
  const { files: entries } = JSON.parse(read('package.json')) as { files: readonly string[] };
  // npm always packs these two.
  const packed = [...entries, 'README.md', 'LICENSE'];
  const isPacked = (file: string): boolean => packed.some((entry) => `${file}/`.startsWith(`${entry}/`));
  const outside = manual.flatMap((page) =>
    linksOf(root, page).flatMap(({ file }) => (isPacked(file) ? [] : `${page}: ${file}`)),
  );
  assert.deepEqual(outside, [], 'add the file to "files" in package.json, or name it without a link');
});
