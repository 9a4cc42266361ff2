// A feed is stored data too: its definition, its secret, its checkpoint and the history that it holds.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { Webhook } from 'standardwebhooks';
import type { FeedJson, StoredFeedJson } from '../../src/base/feed-json.ts';
import { until } from '../integration/data-directory.ts';
import { startReceiver, type Receiver } from '../platform/sinks/receiver.ts';
import type { Nodes } from './nodes.ts';
import { LATER, type State } from './stored-state.ts';

const PATH = '/feeds/accounts';
const PREFIX = 'log:account:';

/** Leaves a paused feed, before any of its keys is written. Resolves with its secret. */
export async function writeFeed(nodes: Nodes, url: string): Promise<string> {
  const body = { prefix: PREFIX, filter: { closed: { $exists: false } }, sink: { type: 'webhook', url } };
  const { secret } = (await nodes.call<StoredFeedJson>('management', 'PUT', PATH, { body })).body;
  assert.ok(secret !== undefined);
  await nodes.ask('management', 'POST', `${PATH}/pause`);
  return secret;
}

/** The feed goes on at its checkpoint, and signs with its secret. */
export async function checkFeed(nodes: Nodes, receiver: Receiver, secret: string, state: State): Promise<void> {
  assert.equal((await nodes.ask<FeedJson>('management', 'GET', PATH)).state, 'paused');
  await nodes.ask('management', 'PUT', PATH, { body: { sink: { type: 'webhook', url: receiver.url } } });
  await nodes.ask('management', 'POST', `${PATH}/resume`);
  const keys = Object.keys(state).filter((key) => key.startsWith(PREFIX));
  assert.equal(keys.length, 8);
  await until('the feed has delivered the last change of each key', () => {
    const changes = receiver.received.flatMap(({ body, headers }) => {
      // `verify` would refuse the shifted clock of the node.
      const sent = new Date(1000 * Number(headers['webhook-timestamp']));
      assert.equal(headers['webhook-signature'], new Webhook(secret).sign(headers['webhook-id']!, sent, body));
      return (JSON.parse(body) as { data: { changes: { key: string; revision: number }[] } }).data.changes;
    });
    return keys.every((key) => changes.some((one) => one.key === key && one.revision === state[key]!.revision));
  });
}

/** A webhook feed and a files feed, which nodes of either build run in turns. */
export class RunningFeeds {
  readonly #nodes: Nodes;
  readonly #receiver: Receiver;
  readonly #folder: string;
  readonly #keys: string[] = [];

  private constructor(nodes: Nodes, receiver: Receiver, folder: string) {
    this.#nodes = nodes;
    this.#receiver = receiver;
    this.#folder = folder;
  }

  /** Adds the flags that allow both sinks, so the nodes must start afterwards. */
  static async allow(t: TestContext, nodes: Nodes): Promise<RunningFeeds> {
    const receiver = await startReceiver(t);
    const folder = join(nodes.folder, 'lake');
    fs.mkdirSync(folder);
    nodes.flags = [...nodes.flags, '--feed-allow', `${receiver.url},${folder}`];
    return new RunningFeeds(nodes, receiver, folder);
  }

  async create(): Promise<void> {
    const feeds = {
      hook: { sink: { type: 'webhook', url: this.#receiver.url } },
      lake: { sink: { type: 'files', address: this.#folder } },
    };
    for (const [name, feed] of Object.entries(feeds)) {
      const body = { prefix: `${LATER}feed:`, ...feed };
      const answer = await this.#nodes.call('management', 'PUT', `/feeds/${name}`, { body });
      assert.ok(answer.status < 300, JSON.stringify(answer.body));
    }
  }

  async write(): Promise<void> {
    const key = `${LATER}feed:${this.#keys.length}`;
    await this.#nodes.ask('http', 'PUT', `/kv/${key}`, { body: { value: 1 } });
    this.#keys.push(key);
  }

  async checkDelivered(): Promise<void> {
    const hasAll = (texts: readonly string[]): boolean =>
      this.#keys.every((key) => texts.some((text) => text.includes(`"${key}"`)));
    await until('the webhook has every key', () => hasAll(this.#receiver.received.map(({ body }) => body)));
    await until('the files have every key', () => hasAll(this.#fileTexts()));
  }

  #fileTexts(): string[] {
    const names = fs.readdirSync(this.#folder, { recursive: true }) as string[];
    const batches = names.filter((name) => name.endsWith('.ndjson.gz'));
    return batches.map((name) => gunzipSync(fs.readFileSync(join(this.#folder, name))).toString());
  }
}
