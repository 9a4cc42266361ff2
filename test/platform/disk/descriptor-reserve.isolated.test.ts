import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { DescriptorReserve, type PortUsers } from '../../../src/platform/disk/descriptor-reserve.ts';
import { countFailedOpen } from '../../../src/platform/disk/failed-opens.ts';

function failWith(code: string): never {
  throw Object.assign(new Error(code), { code });
}

/** Advances the time by single polls, and lets each of them finish its review. */
async function pass(t: TestContext, durationMs: number): Promise<void> {
  for (let passedMs = 0; passedMs < durationMs; passedMs += 250) {
    t.mock.timers.tick(250);
    await new Promise(setImmediate);
  }
}

const skip = process.platform !== 'linux';

test('without /proc a reserve starts, and a shortage ends', { skip }, async (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] });
  t.mock.method(fs, 'existsSync', () => false);
  t.mock.method(fs, 'readFileSync', () => failWith('ENOENT'));
  const open = t.mock.method(fs, 'openSync');
  open.mock.mockImplementationOnce(() => failWith('EMFILE'));
  syncBuiltinESMExports();
  try {
    const reserve = new DescriptorReserve(SILENT_LOGGER, () => 0, 0);
    const told: boolean[] = [];
    reserve.watch({ pause: (isPaused) => void told.push(isPaused), closeConnections: () => undefined });
    reserve.start();
    await pass(t, 1000);
    reserve.close();
    assert.deepEqual([told[0], told.at(-1)], [true, false]);
  } finally {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  }
});

/** Without tables, the reserve is 32 descriptors. */
const LIMIT = 256;

/** A process whose descriptors only the test, its sockets and the reserve take. */
class LimitedProcess {
  tables = 0;
  ungatedConnections = 0;
  isUngatedPaused = false;
  readonly warnings: string[] = [];
  readonly reserve: DescriptorReserve;
  readonly #sockets: Socket[] = [];
  #spare = 0;

  constructor(t: TestContext, hasUngatedPort = true, threads = 0) {
    t.mock.timers.enable({ apis: ['setInterval'] });
    t.mock.method(fs, 'readFileSync', () => `Max open files ${LIMIT}`);
    t.mock.method(fs.promises, 'readFile', async () => `Max open files ${LIMIT}`);
    t.mock.method(fs.promises, 'stat', async () => ({ size: LIMIT - this.free }));
    t.mock.method(fs, 'openSync', () => (this.free > 0 ? this.#spare++ : failWith('EMFILE')));
    t.mock.method(fs, 'closeSync', () => this.#spare--);
    syncBuiltinESMExports();
    t.after(() => {
      this.reserve.close();
      t.mock.restoreAll();
      syncBuiltinESMExports();
    });
    const warn = (_fields: object, message: string): void => void this.warnings.push(message);
    this.reserve = new DescriptorReserve({ ...SILENT_LOGGER, warn }, () => this.tables, threads);
    if (hasUngatedPort)
      this.reserve.watch({
        pause: (isPaused) => (this.isUngatedPaused = isPaused),
        closeConnections: () => (this.ungatedConnections = 0),
      });
    this.reserve.start();
  }

  get free(): number {
    return LIMIT - this.tables - this.ungatedConnections - this.#spare - countOpen(this.#sockets);
  }

  /** Opens connections to a new port, oldest first. */
  connect(users: PortUsers, count: number): Socket[] {
    const admits = this.reserve.gate(users);
    return Array.from({ length: count }, () => {
      const socket = new Socket();
      this.#sockets.push(socket);
      admits(socket);
      return socket;
    });
  }
}

/** The store fails to open a file in each of these seconds. */
async function starve(t: TestContext, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    countFailedOpen();
    await pass(t, 1000);
  }
}

function countOpen(sockets: readonly Socket[]): number {
  return sockets.filter(({ destroyed }) => !destroyed).length;
}

test(
  'a growing store takes descriptors from the newest clients of a crowded port, and none from peers',
  { skip },
  async (t) => {
    const node = new LimitedProcess(t);
    node.ungatedConnections = 10;
    const [peers, few, crowd] = [node.connect('peers', 40), node.connect('clients', 10), node.connect('clients', 164)];
    await pass(t, 1000);
    assert.match(node.reserve.problem!, /find who opens so many connections/);
    assert.equal(countOpen(crowd), 164);
    for (let round = 0; round < 5; round++) {
      node.tables += node.free;
      await starve(t, 2);
      assert.equal(node.free, Math.ceil(Math.floor((LIMIT - node.tables) / 8) / 2));
    }
    assert.deepEqual([countOpen(peers), countOpen(few), node.ungatedConnections], [40, 10, 10]);
    assert.deepEqual([countOpen(crowd), countOpen(crowd.slice(0, 102))], [102, 102]);
    assert.equal(node.warnings.length, 2);
  },
);

test('a shortage leaves descriptors for the threads that start later, beside those for files', { skip }, async (t) => {
  const node = new LimitedProcess(t, true, 3);
  node.ungatedConnections = node.free;
  await pass(t, 10_000);
  assert.deepEqual([node.free, node.isUngatedPaused], [32 + 3 * 5, true]);
  node.ungatedConnections = 10;
  await pass(t, 1000);
  assert.equal(node.reserve.problem, null);
});

test('an ungated port loses its connections before a port with few clients does', { skip }, async (t) => {
  const node = new LimitedProcess(t);
  const few = node.connect('clients', 10);
  node.ungatedConnections = node.free;
  await pass(t, 1000);
  node.tables += node.free;
  await starve(t, 2);
  assert.deepEqual([countOpen(few), node.ungatedConnections], [10, 0]);
  await pass(t, 1000);
  assert.equal(node.reserve.problem, null);
});

test('a growing store leaves an ungated port open until hardly any descriptor is free', { skip }, async (t) => {
  const node = new LimitedProcess(t);
  node.ungatedConnections = 20;
  while (node.tables + node.ungatedConnections < LIMIT - 9) {
    node.tables++;
    await pass(t, 250);
    assert.deepEqual([node.reserve.problem, node.isUngatedPaused], [null, false], `${node.tables} tables`);
  }
});

test(
  'a shortage ends with its connections, although the store leaves less than the margin free',
  { skip },
  async (t) => {
    const node = new LimitedProcess(t);
    node.tables = LIMIT - 9;
    node.ungatedConnections = 1;
    await pass(t, 10_000);
    assert.match(node.reserve.problem!, /table files use most descriptors: raise the limit/);
    node.ungatedConnections = 0;
    await pass(t, 1000);
    assert.deepEqual([node.reserve.problem, node.isUngatedPaused], [null, false]);
  },
);

test('no connection is closed unless the store fails to open files in consecutive reviews', { skip }, async (t) => {
  const node = new LimitedProcess(t);
  node.ungatedConnections = node.free;
  await pass(t, 1000);
  node.tables += node.free;
  for (let round = 0; round < 3; round++) {
    await starve(t, 1);
    await pass(t, 1000);
  }
  assert.equal(node.ungatedConnections, 224);
});

test('a shortage is a problem only while a port refuses clients, or no descriptor is free', { skip }, async (t) => {
  const node = new LimitedProcess(t, false);
  node.tables = LIMIT - 8;
  const admits = node.reserve.gate();
  await pass(t, 1000);
  assert.deepEqual([node.warnings.length, node.reserve.problem], [1, null]);
  const sockets = Array.from({ length: 4 }, () => new Socket()).filter(admits);
  assert.equal(node.reserve.problem, null, 'a new connection would replace a silent connection');
  for (const socket of sockets) Object.defineProperty(socket, 'bytesRead', { value: 1 });
  assert.notEqual(node.reserve.problem, null);
  sockets.at(-1)!.emit('close');
  assert.equal(node.reserve.problem, null);
  node.tables += node.free;
  await pass(t, 1000);
  assert.notEqual(node.reserve.problem, null);
});
