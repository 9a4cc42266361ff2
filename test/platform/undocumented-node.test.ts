import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { keepTicksFast } from '../../src/platform/process/fast-ticks.ts';
import { probeHandles } from '../../src/platform/network/plain-sockets.ts';

/** Runs `program` in a process whose Node.js was altered by `change`, and returns its output. */
function withOtherNode(change: string, program: string): string {
  const script = `
    ${change};
    require('node:module').syncBuiltinESMExports();
    const load = (name) => import('${new URL('../../src/platform/', import.meta.url).href}' + name + '.ts');
    (async () => { ${program} })();`;
  return execFileSync(process.execPath, ['-e', script], { encoding: 'utf8' });
}

const ECHO = `
  const network = new (await load('network/node-network')).NodeNetwork();
  const { port } = await network.listen('127.0.0.1', 0, (accepted) => (accepted.onData = (chunk) => accepted.write(chunk)));
  const client = await network.connect('127.0.0.1', port);
  client.write(Buffer.from('hello'));
  const echo = await new Promise((resolve) => (client.onData = resolve));
  process.stdout.write(echo + ' ' + (await (await load('network/plain-sockets')).probeHandles()), () => process.exit());`;

test('this Node.js has the undocumented parts that make Cairn faster', async () => {
  assert.deepEqual([await probeHandles(), await keepTicksFast()], [true, true]);
});

for (const [behaviour, body] of Object.entries({
  'ignores a handle': 'super({ ...options, handle: undefined })',
  'refuses a handle': 'if (options.onread) throw new TypeError(); super(options)',
  'ignores onread': 'super({ ...options, onread: undefined })',
  'does not begin paused': 'super({ ...options, pauseOnCreate: false })',
})) {
  test(`connections fall back to streams if a new socket ${behaviour}`, () => {
    const change = `net.Socket = class extends net.Socket { constructor(options) { ${body} } }`;
    assert.equal(withOtherNode(change, ECHO), 'hello false');
  });
}

test('a Node.js with other ticks and without late flags causes no error', () => {
  const change = 'async_hooks.executionAsyncResource = () => ({}); v8.setFlagsFromString = () => {}';
  const program = `
    (await load('process/garbage-collector')).garbageCollector()();
    process.stdout.write(String(await (await load('process/fast-ticks')).keepTicksFast()));`;
  assert.equal(withOtherNode(change, program), 'false');
});
