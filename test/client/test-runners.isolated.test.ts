// Loads the package as Jest does with jsdom and fake timers: as CommonJS, in another realm, and without most globals.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';
import vm from 'node:vm';
import { errorMessage } from '../../src/base/error-message.ts';
import * as original from '../../src/client/index.ts';
import { startServer } from '../server/api/binary/harness.ts';
import { projectRoot } from '../tidy/source-tree.ts';

const require = createRequire(join(projectRoot(), 'package.json'));
const { exports: entries } = require('./package.json') as { exports: Record<string, { require?: string }> };

/** Like the signal of jsdom, this is no EventTarget of Node.js. */
class ForeignSignal {
  readonly aborted = false;
  addEventListener(): void {}
  removeEventListener(): void {}
  throwIfAborted(): void {}
}

function loadInSandbox(): typeof original {
  const fake = Object.assign(() => assert.fail('the client has used a fake timer'), { clock: {} });
  const module = { exports: {} };
  vm.runInNewContext(readFileSync(require.resolve(entries['.']!.require!), 'utf8'), {
    module,
    require,
    Buffer,
    process: Object.create(process, { nextTick: { value: fake } }) as unknown,
    setTimeout: fake,
    AbortSignal: ForeignSignal,
    AbortController: class {
      readonly signal = new ForeignSignal();
      abort(): void {}
    },
  });
  return module.exports as typeof original;
}

const copy = loadInSandbox();

test('each entry has a CommonJS file, but Node.js requires the same copy that it imports', async () => {
  for (const [entry, files] of Object.entries(entries)) {
    if (entry === './package.json') continue;
    const specifier = join('cairn-kv', entry);
    const imported = (await import(specifier)) as Record<string, unknown>;
    const required = require(specifier) as Record<string, unknown>;
    assert.deepEqual(Object.keys(require(files.require!) as object).toSorted(), Object.keys(imported));
    for (const name of Object.keys(imported)) assert.equal(required[name], imported[name]);
  }
});

test('instanceof gives the same results for the classes of two copies of the package', () => {
  for (const [name, type] of Object.entries(original)) {
    const own: unknown = Object.create(type.prototype);
    const foreign: unknown = Object.create(copy[name as keyof typeof copy].prototype);
    for (const other of Object.values(original)) {
      assert.equal(foreign instanceof other, Function.prototype[Symbol.hasInstance].call(other, own), name);
    }
  }
});

test('a client works under fake timers, with dates and bytes of another realm', async (t) => {
  const { server } = await startServer(t);
  const client = new copy.CairnClient({ endpoints: [`127.0.0.1:${server.port}`], routing: false });
  t.after(() => client.close());
  await client.put('a', Uint8Array.of(1, 2).buffer, { expiresAt: new Date(Date.now() + 3_600_000) });
  assert.deepEqual([...(await client.get<Uint8Array>('a'))!.value], [1, 2]);
  await assert.rejects(client.put('a', { at: new Date(Number.NaN) }), /an invalid Date/);
  await assert.rejects(client.put('a', 1, { ifAbsent: true }), original.ConflictError);
});

test('a connection error of another realm keeps its reasons', () => {
  assert.equal(errorMessage(vm.runInNewContext('new AggregateError([new Error("a"), new Error("b")])')), 'a, b');
});
