import assert from 'node:assert/strict';
import test from 'node:test';
import { readConsole } from '../../src/platform/http/console-folder.ts';

const files = readConsole();

test('the console is built, and its page names its script', () => {
  const page = files.find(({ name }) => name === 'index.html');
  assert.ok(page !== undefined, `expected index.html, found ${files.map(({ name }) => name).join(', ')}`);
  const [, script] = /<script type="module" src="\/console\/([\w.-]+)">/.exec(Buffer.from(page.bytes).toString())!;
  assert.ok(files.some(({ name }) => name === script));
});

test('all files of the console together have at most 300 kB, compressed as over plain HTTP', () => {
  const sizes = files.map(({ name, bytes, gzip }) => [name, (gzip ?? bytes).length] as const);
  const total = sizes.reduce((sum, [, size]) => sum + size, 0);
  assert.ok(total <= 300_000, `${total} bytes: ${sizes.map((size) => size.join(' ')).join(', ')}`);
});

/** Names of XML vocabularies, which nobody asks for, and addresses in examples. No host is named `.example` (RFC 2606). */
const HARMLESS = /^http:\/\/(?:www\.w3\.org\/|localhost\b|127\.0\.0\.1\b)|^https:\/\/\w+\.example\//;

test('no file of the console names another host', () => {
  for (const { name, bytes } of files.filter((file) => file.name !== 'licenses.txt')) {
    const found = Buffer.from(bytes)
      .toString()
      .match(/\b(?:https?|wss?):\/\/[\w.-]+[^\s"'`)]*/g);
    assert.deepEqual(
      (found ?? []).filter((address) => !HARMLESS.test(address)),
      [],
      name,
    );
  }
});
