import assert from 'node:assert/strict';
import { lstatSync, mkdtempSync, readdirSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import type { Agent } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { crc32c } from '../../src/encoding/codec/crc32c.ts';
import { call, type Answer } from './http-call.ts';

/**
 * Small files, so that a few thousand writes make tables of several levels and the disk is not
 * filled with zeros.
 */
export const SMALL = ['--memtable-size-mb', '1', '--log-segment-size-mb', '18'];

/** For tests of what spans partitions: the log that they share, merged scans, and transactions. */
export const SEVERAL_PARTITIONS = ['--partitions', '16'];

/** Long enough for everything that does happen, also on a very busy machine. */
export const TIMEOUT_MS = 120_000;

const MAX_PAUSE_MS = 250;

const cleanups = new WeakMap<TestContext, (() => unknown)[]>();

/**
 * Runs when the test ends, the last one first: a node is stopped before its directory is removed.
 */
export function afterwards(t: TestContext, cleanUp: () => unknown): void {
  const known = cleanups.get(t);
  if (known !== undefined) {
    known.push(cleanUp);
    return;
  }
  const stack = [cleanUp];
  cleanups.set(t, stack);
  t.after(async () => {
    for (let last = stack.pop(); last !== undefined; last = stack.pop()) await last();
  });
}

/** Removed when the test ends. */
export function temporaryDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'cairn-integration-'));
  // A large tree takes many seconds. If that blocked, nodes would close the idle connections of other tests.
  afterwards(t, () => rm(directory, { recursive: true, force: true, maxRetries: 3 }));
  return directory;
}

/**
 * Every name below the directory with its size and time of change: equal when nothing was touched.
 */
export function listing(directory: string): Record<string, string> {
  const found: Record<string, string> = {};
  for (const name of (readdirSync(directory, { recursive: true }) as string[]).sort()) {
    const { size, mtimeNs } = lstatSync(join(directory, name), { bigint: true });
    found[name] = `${size} bytes, changed ${mtimeNs}`;
  }
  return found;
}

/**
 * Waits for something that the node does in the background. The pauses grow with the wait, so that
 * polling does not take the CPU time that the node needs.
 */
export async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  const startedMs = performance.now();
  while (!(await holds())) {
    const waitedMs = performance.now() - startedMs;
    assert.ok(waitedMs < TIMEOUT_MS, `not within ${TIMEOUT_MS / 1000} s: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, Math.min(20 + waitedMs / 10, MAX_PAUSE_MS)));
  }
}

/** Calls `work` with 0 to count - 1, so many at once. */
export async function inParallel(count: number, atOnce: number, work: (i: number) => Promise<void>): Promise<void> {
  let next = 0;
  const run = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: Math.min(atOnce, count) }, run));
}

/** Longer than the 64 KB in which LZ4 finds repetitions. */
const NOISE_BYTES = 256 << 10;
let noise: string | null = null;

function makeNoise(): string {
  const parts: string[] = [];
  for (let state = 1, length = 0; length < NOISE_BYTES; length += parts.at(-1)!.length) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    parts.push(state.toString(36));
  }
  return parts.join('');
}

/** A value that can't be compressed away and that names its key and version. */
export function valueOf(key: string, version: number, bytes = 0): string {
  const name = `${key}/${version}/`;
  const start = crc32c(Buffer.from(name)) % NOISE_BYTES;
  noise ??= makeNoise();
  let pad = noise.slice(start, start + bytes);
  while (pad.length < bytes) pad += noise.slice(0, bytes - pad.length);
  return name + pad;
}

/** A 503 is overload, which small memtables on a busy machine meet: a client repeats it. */
export async function put(agent: Agent, port: number, key: string, value: string): Promise<void> {
  const write = (): Promise<Answer> => call(agent, port, 'PUT', `/api/v1/kv/${key}`, JSON.stringify({ value }));
  let answer = await write();
  for (let tries = 0; answer.status === 503 && tries < 400; tries++) {
    await new Promise((resolve) => setTimeout(resolve, 50));
    answer = await write();
  }
  assert.equal(answer.status, 200, `PUT ${key}: ${answer.body}`);
}
