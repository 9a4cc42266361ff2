import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import type { RunningNode } from '../../src/main.ts';
import { runCli, type Ran } from '../cli/run-cli.ts';
import { afterwards, temporaryDirectory, until } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { loseHttpWrites, SlowBinaryLink } from './slow-link.ts';

/** Before a call, these keys have the value `FIRST`. The later change gives them the value `LATER`. */
export const KEYS = ['a:1', 'a:2', 'a:3'] as const;
export const [KEY] = KEYS;
export const SELECTION = { prefix: 'a:', filter: { shop: 'tea' } };
const FIRST = { shop: 'tea', n: 1 };
const LATER = { shop: 'tea', n: 100 };
export const PASSWORD = 'correct horse battery staple';
export const ROLE = '{"allow":[{"prefix":"a:","rights":["read"]}]}';
/** No feed connects to this address, because its node has no keys. */
export const RECEIVER = 'https://receiver.invalid';

/** The trials share these nodes, because a start takes much longer than a trial. */
export interface SharedNodes {
  readonly plain: RunningNode;
  /** Has the users `admin` and `ann`, the role `viewer` and the feed `orders`. No trial changes this node. */
  readonly administered: RunningNode;
  readonly adminToken: string;
}

/** Throws unless the call keeps its promise. */
export type RealTrial = (t: TestContext, nodes: SharedNodes) => Promise<void>;

export async function startReady(t: TestContext, flags: readonly string[] = []): Promise<RunningNode> {
  const node = await startInProcess(temporaryDirectory(t), ['--partitions', '2', ...flags]);
  afterwards(t, () => node.stop());
  await until('the node is ready', () => node.isReady);
  return node;
}

export async function startSharedNodes(t: TestContext): Promise<SharedNodes> {
  const flags = ['--admin-password-file', fileWith(t, PASSWORD), '--feed-allow', RECEIVER];
  const [plain, administered] = [await startReady(t), await startReady(t, flags)];
  const adminToken = (await new RealStage(t, administered).cairn('auth login --user admin', PASSWORD)).out.trim();
  const admin = new RealStage(t, administered, adminToken);
  await admin.cairn('user set ann --password-file -', PASSWORD);
  await admin.cairn('role set viewer -', ROLE);
  await admin.cairn(`feed create orders --prefix orders/ --to ${RECEIVER}/orders`);
  return { plain, administered, adminToken };
}

export function fileWith(t: TestContext, content: string): string {
  const file = join(temporaryDirectory(t), 'file');
  writeFileSync(file, content);
  return file;
}

/** The client and the command of one trial, for a real node in this process. */
export class RealStage {
  readonly t: TestContext;
  readonly node: RunningNode;
  readonly endpoints: string[];
  readonly client: CairnClient;
  readonly #environment: Readonly<Record<string, string>>;

  constructor(t: TestContext, node: RunningNode, token?: string) {
    this.t = t;
    this.node = node;
    this.endpoints = [`127.0.0.1:${node.clientPort}`];
    this.client = new CairnClient({ endpoints: this.endpoints, backoffMs: 1 });
    this.#environment = token === undefined ? {} : { CAIRN_TOKEN: token };
    afterwards(t, () => this.client.close());
  }

  /** A line that is text is split at its spaces. */
  run(line: string | readonly string[], input = ''): Promise<Ran> {
    const words = typeof line === 'string' ? line.split(' ') : line;
    const end = words.includes('--') ? words.indexOf('--') : words.length;
    return runCli(words.toSpliced(end, 0, '--url', `http://127.0.0.1:${this.node.httpPort}`), input, this.#environment);
  }

  /** Like `run`, for a command that must succeed. */
  async cairn(line: string | readonly string[], input = ''): Promise<Ran> {
    const ran = await this.run(line, input);
    assert.equal(ran.code, 0, ran.err);
    return ran;
  }

  async writeKeys(value: unknown): Promise<void> {
    await this.client.txn({ success: KEYS.map((put) => ({ put, value })) });
  }

  /** Removes what an earlier trial has left. */
  async clear(): Promise<void> {
    const { client } = this;
    for (const { name } of await client.listIndexes()) await client.deleteIndex(name);
    for (const { prefix } of await client.listSchemas()) await client.deleteSchema(prefix);
    await client.deleteRange({ prefix: '' });
  }

  /** All keys with their revisions, and the catalog. */
  async state(): Promise<object> {
    const { client } = this;
    const keys: string[] = [];
    for await (const { keyBytes, bytes, revision } of client.rangeRaw()) {
      keys.push(`${Buffer.from(keyBytes).toString()} = ${Buffer.from(bytes).toString()} at ${revision}`);
    }
    const indexes = (await client.listIndexes()).map(({ name, prefix, fields }) => ({ name, prefix, fields }));
    return { keys, indexes, schemas: await client.listSchemas() };
  }
}

export type Step = (stage: RealStage) => Promise<unknown>;

export interface Steps {
  /** True if the trial leaves something that `clear` cannot remove. */
  readonly hasOwnNode?: boolean;
  readonly before?: Step;
  /** A change that the call would undo if it took effect again. By default, the keys get the value `LATER`. */
  readonly later?: Step;
}

/** Delivers the first attempt of each write of the call after the call has succeeded, and after a later change. */
export function arrivesLate(call: Step, { hasOwnNode = false, before, later }: Steps = {}): RealTrial {
  return async (t, { plain }) => {
    const stage = new RealStage(t, hasOwnNode ? await startReady(t) : plain);
    const link = await SlowBinaryLink.open(t, stage.node.clientPort);
    await stage.clear();
    await stage.writeKeys(FIRST);
    await before?.(stage);
    link.isSlow = true;
    await call(stage);
    link.isSlow = false;
    assert.notEqual(link.delayed.length, 0, 'the call has sent no write');
    await (later?.(stage) ?? stage.writeKeys(LATER));
    const acknowledged = await stage.state();
    for (const deliver of link.delayed) {
      await deliver();
      assert.deepEqual(await stage.state(), acknowledged, 'a delayed attempt has changed the cluster');
    }
  };
}

/** Breaks the connection under a write of the client, which must report that and leave the cluster as it was. */
export function isNotRepeated(call: Step, before: Step): RealTrial {
  return async (t, { plain }) => {
    const stage = new RealStage(t, plain);
    const link = await SlowBinaryLink.open(t, plain.clientPort);
    await stage.clear();
    await before(stage);
    const unchanged = await stage.state();
    link.isSlow = true;
    await assert.rejects(call(stage), { outcome: 'unknown' });
    assert.equal(link.delayed.length, 1);
    assert.deepEqual(await stage.state(), unchanged, 'the request was sent again');
  };
}

/** Breaks the connection under an HTTP request. `call` resolves with whether it has reported a failure. */
export function isSentOnce(call: (stage: RealStage) => Promise<boolean>): RealTrial {
  return async (t, { administered, adminToken }) => {
    const lost = loseHttpWrites(t);
    assert.ok(await call(new RealStage(t, administered, adminToken)), 'the call has reported success');
    assert.equal(lost.length, 1, `expected one request, found: ${lost.join(', ')}`);
  };
}
