import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { FromPlugin } from '../../../src/base/plugin-messages.ts';
import { CairnClient, DeadlineError } from '../../../src/client/index.ts';
import { NodeRandom } from '../../../src/platform/node-random.ts';
import { MAX_KEPT_CLIENTS, type SharedClient } from '../../../src/plugins/runtime/caller-clients.ts';
import { MAX_SETUP_MS, PluginRuntime } from '../../../src/plugins/runtime/plugin-runtime.ts';
import type { Plugin, PluginSetup, RouteRequest } from '../../../src/plugins/runtime/types.ts';
import { ManualClock } from '../../server/api/binary/harness.ts';

/** No test here makes a call with it, so it never connects. */
class IdleClient extends CairnClient implements SharedClient {
  isDisconnected = false;

  constructor() {
    super({ endpoints: ['127.0.0.1:1'] });
  }

  disconnect(): Promise<void> {
    this.isDisconnected = true;
    return this.close();
  }
}

/** A runtime, and the node's end of its channel. */
class Process {
  readonly sent: FromPlugin[] = [];
  readonly clients = new Map<string, IdleClient>();
  readonly clock = new ManualClock();
  readonly runtime: PluginRuntime;
  loggedErrors = 0;
  exitCode: number | null = null;
  #lastId = 0;

  constructor(setup: PluginSetup) {
    const start = { name: 'p', module: 'p.mjs', options: {}, tokenFile: '', endpoint: '', tls: null, logLevel: '' };
    this.runtime = new PluginRuntime(
      { type: 'start', memoryMb: 1, ...start },
      {
        clock: this.clock,
        random: new NodeRandom(),
        log: { debug() {}, info() {}, warn() {}, error: () => void this.loggedErrors++ },
        ownClient: new IdleClient(),
        locks: new IdleClient(),
        newClient: (token) => this.clients.set(token, new IdleClient()).get(token)!,
        importModule: () => Promise.resolve({ default: setup }),
        send: (message) => this.sent.push(message),
        exit: (code) => (this.exitCode = code),
      },
    );
    void this.runtime.start();
  }

  static async start(setup: PluginSetup): Promise<Process> {
    const started = new Process(setup);
    await nextTurn();
    return started;
  }

  async call(path: string, token = '', body: string | null = null): Promise<number> {
    const id = ++this.#lastId;
    this.runtime.receive({ type: 'call', id, method: 'GET', path, query: '', body, user: null, token });
    await nextTurn();
    return id;
  }
}

function gate(): { readonly opened: Promise<void>; open(): Promise<void> } {
  let resolve = (): void => undefined;
  const opened = new Promise<void>((given) => (resolve = given));
  return { opened, open: () => (resolve(), nextTurn()) };
}

test('a setup that never ends answers pings, and fails at its limit', async () => {
  const { runtime, clock, sent } = await Process.start(() => gate().opened);
  runtime.receive({ type: 'ping' });
  clock.advance(MAX_SETUP_MS);
  assert.deepEqual(sent, [
    { type: 'pong', triggers: [] },
    { type: 'failed', error: "the plugin's setup did not finish within 60 s" },
  ]);
});

test('routes and triggers are refused after the setup', async () => {
  let late!: Plugin;
  await Process.start((plugin) => void (late = plugin));
  assert.throws(() => late.route('GET', '/', () => 1), /plugin\.route was called after the plugin's setup/);
  assert.throws(
    () => late.trigger('t', { prefix: '' }, () => 1),
    /plugin\.trigger was called after the plugin's setup/,
  );
});

test('two triggers of one name fail the setup, and so do too many', async () => {
  for (const [names, reason] of [
    [['a', 'a'], /the name .*a.* is used twice/],
    [Array.from({ length: 33 }, (_, i) => `t${i}`), /at most 32 triggers/],
  ] as const) {
    const { sent, exitCode } = await Process.start((plugin) => {
      for (const name of names) plugin.trigger(name, { prefix: 'a' }, () => undefined);
    });
    assert.match(JSON.stringify(sent), reason);
    assert.equal(exitCode, 1);
  }
});

test('a cancelled call aborts its signal, also one that is first read later, and logs no failure', async () => {
  const held = gate();
  const process = await Process.start((plugin) => {
    plugin.route('GET', '/early', ({ signal }) => held.opened.then(() => signal.throwIfAborted()));
    plugin.route('GET', '/late', (request) => held.opened.then(() => request.signal.throwIfAborted()));
  });
  for (const path of ['/early', '/late']) process.runtime.receive({ type: 'cancel', id: await process.call(path) });
  await held.open();
  const statuses = process.sent.flatMap((message) => ('problem' in message ? [message.problem.status] : []));
  assert.deepEqual([statuses, process.loggedErrors], [[504, 504], 0]);
});

test('an error of a client says if its write may have been executed', async () => {
  const process = await Process.start((plugin) =>
    plugin.route('GET', '/', () => Promise.reject(new DeadlineError('deadline_exceeded', 'late', 'unknown'))),
  );
  const id = await process.call('/');
  const problem = { code: 'deadline_exceeded', message: 'late', extra: { outcome: 'unknown' } };
  assert.deepEqual(process.sent.at(-1), { type: 'answer', id, problem });
});

test('an error that JSON can not hold still gets its answer', async () => {
  const error = Object.assign(new DeadlineError('deadline_exceeded', 'late', 'refused'), { extra: { total: 1n } });
  const process = await Process.start((plugin) => plugin.route('GET', '/', () => Promise.reject(error)));
  await process.call('/');
  assert.match(JSON.stringify(process.sent.at(-1)), /plugin_failed/);
  assert.equal(process.loggedErrors, 1);
});

test('a client is made when a handler asks for it, and closed only when it is old and no call uses it', async () => {
  const held = gate();
  let ended!: RouteRequest;
  const process = await Process.start((plugin) => {
    plugin.route('GET', '/without', (request) => void (ended = request));
    plugin.route('GET', '/with', ({ cairn }) => typeof cairn);
    plugin.route('GET', '/held', ({ cairn }) => held.opened.then(() => typeof cairn));
  });
  const closed = (): string[] =>
    [...process.clients].flatMap(([token, client]) => (client.isDisconnected ? [token] : []));
  await process.call('/without', 'unused');
  assert.throws(() => ended.cairn, /the call has ended/);
  assert.equal(process.clients.size, 0);

  await process.call('/held', 'busy');
  await process.call('/with', 'old');
  await process.call('/with', 'frequent');
  const frequent = process.clients.get('frequent');
  for (let i = 1; i < MAX_KEPT_CLIENTS; i++) await process.call('/with', `token ${i}`);
  await process.call('/with', 'frequent');
  await process.call('/with', 'new');
  assert.deepEqual(closed(), ['old', 'token 1']);
  assert.equal(process.clients.get('frequent'), frequent);
  await held.open();
  assert.deepEqual(closed(), ['busy', 'old', 'token 1']);
});

test('a stop aborts the signal of the plugin, and ends the process after the last answer', async () => {
  const held = gate();
  const process = await Process.start((plugin) =>
    plugin.route('GET', '/', ({ cairn }) => held.opened.then(() => [typeof cairn, plugin.signal.aborted])),
  );
  const id = await process.call('/');
  process.runtime.receive({ type: 'stop' });
  await nextTurn();
  assert.deepEqual([process.exitCode, process.clients.get('')!.isDisconnected], [null, false]);
  await held.open();
  assert.deepEqual(process.sent.at(-1), { type: 'answer', id, json: '["object",true]' });
  assert.deepEqual([process.exitCode, process.clients.get('')!.isDisconnected], [0, true]);
});

test('a body with too many objects and arrays for the heap is refused, and brackets in strings do not count', async () => {
  const started = await Process.start((plugin) => plugin.route('GET', '/a', () => 1));
  const bodies = [Array(11_999).fill({}), [`"${'{['.repeat(20_000)}`], ['\\', Array(11_999).fill([])]];
  for (const body of bodies) await started.call('/a', '', JSON.stringify(body));
  const statuses = started.sent.slice(1).map((answer) => ('problem' in answer ? answer.problem.status : 200));
  assert.deepEqual(statuses, [200, 200, 413]);
});

test('a misspelt option is a permanent failure, and another TypeError of a setup is not', async () => {
  const options = { prefix: '', maxChange: 1 };
  const misspelt = await Process.start((plugin) => plugin.trigger('a', options, () => undefined));
  const offline = await Process.start(() => Promise.reject(new TypeError('fetch failed')));
  assert.deepEqual(['isPermanent' in misspelt.sent[0]!, 'isPermanent' in offline.sent[0]!], [true, false]);
});
