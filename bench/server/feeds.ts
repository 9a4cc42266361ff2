// What a feed costs the writers of its node, how late its changes are, and how fast it catches up.
// The sink is a webhook on this machine that parses every batch. Each round ends by checking that
// the sink has got as many changes as were written.
import path from 'node:path';
import { CairnClient } from '../../src/client/index.ts';
import { binaryLoad, buildBinaryLoad } from '../runner/binary-load.ts';
import { startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { KEY_COUNT, post, valueOf } from '../runner/data-set.ts';
import { httpLoadTool, PUTS_PER_BATCH, sendLoad } from '../runner/http-load.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { interleave, percentile, ratioFigure } from '../runner/statistics.ts';
import { Watchers } from '../runner/watchers.ts';
import { WebhookReceiver } from '../runner/webhook-receiver.ts';

/** Between two puts whose delay is measured: each is to be seen alone. */
const PAUSE_MS = 2;
const ARRIVAL_LIMIT_MS = 10_000;
/** How long a feed is paused under full load. */
const BACKLOG_SECONDS = 2;

interface Written {
  /** The keys whose writes were answered. */
  readonly keys: number;
  readonly perSecond: number;
}

interface Load {
  readonly name: string;
  readonly title: string;
  /** Of the keys that it writes. */
  readonly prefix: string;
  /** So many keys may be written without an answer when it ends. */
  readonly inFlight: number;
  readonly run: (node: CairnNode, seconds: number) => Promise<Written>;
}

function overHttp(name: string, title: string, call: 'PUT' | 'BATCH', connections: number): Load {
  const keysPerCall = call === 'PUT' ? 1 : PUTS_PER_BATCH;
  return {
    name,
    title: `${title}, ${connections} connections (${httpLoadTool()})`,
    prefix: 'user:',
    inFlight: connections * keysPerCall,
    run: async ({ httpUrl }, seconds) => {
      const { requests, perSecond } = await sendLoad(call, httpUrl, connections, seconds);
      return { keys: requests * keysPerCall, perSecond: perSecond * keysPerCall };
    },
  };
}

function overBinary(name: string, connections: number, pipeline: number): Load {
  return {
    name,
    title: `binary PUT, ${connections} clients x${pipeline}`,
    prefix: 'key:',
    inFlight: connections * pipeline,
    run: async ({ clientPort: port }, seconds) => {
      const load = { op: 'put', port, connections, pipeline, keys: KEY_COUNT, seconds } as const;
      const { requests, perSecond } = await binaryLoad(load);
      return { keys: requests, perSecond };
    },
  };
}

/** A node with one feed, and the receiver of that feed. */
class FeedingNode {
  readonly node: CairnNode;
  readonly receiver: WebhookReceiver;
  readonly client: CairnClient;
  readonly #prefix: string;
  #checkedChanges = 0;

  private constructor(node: CairnNode, receiver: WebhookReceiver, prefix: string) {
    this.node = node;
    this.receiver = receiver;
    this.client = new CairnClient({ endpoints: [`127.0.0.1:${node.clientPort}`] });
    this.#prefix = prefix;
  }

  static async start(folder: string, prefix: string): Promise<FeedingNode> {
    const receiver = await WebhookReceiver.start();
    const feeding = new FeedingNode(await startCairn(folder, [`--feed-allow=${receiver.url}`]), receiver, prefix);
    const answer = await fetch(feeding.#feedUrl, {
      method: 'PUT',
      headers: { 'content-type': 'application/json', connection: 'close' },
      body: JSON.stringify({ prefix, sink: { type: 'webhook', url: receiver.url } }),
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`expected a new feed, found ${answer.status}: ${text}`);
    await feeding.drain(0, 0);
    return feeding;
  }

  async pause(): Promise<void> {
    await post(`${this.#feedUrl}/pause`, {});
  }

  async resume(): Promise<void> {
    await post(`${this.#feedUrl}/resume`, {});
  }

  /**
   * Waits until the sink has everything, and resolves with the seconds that this took. Rejects
   * unless it has got these changes since the last call, and at most `inFlight` more.
   */
  async drain(changes: number, inFlight: number): Promise<number> {
    const startedMs = performance.now();
    const { revision } = await this.client.put(`${this.#prefix}last`, 0);
    await this.receiver.reach(revision);
    const arrived = this.receiver.changes - this.#checkedChanges - 1;
    // A write without an answer may come after the last key, and is then counted with the next round.
    if (arrived < changes || arrived > changes + 2 * inFlight) {
      throw new Error(`expected ${changes} changes at the sink, found ${arrived}`);
    }
    this.#checkedChanges = this.receiver.changes;
    return (performance.now() - startedMs) / 1000;
  }

  async stop(): Promise<void> {
    await this.client.close();
    await this.node.child.stop();
    this.receiver.close();
  }

  get #feedUrl(): string {
    return `${this.node.managementUrl}/api/v1/feeds/bench`;
  }
}

/** A round with a feed of the written keys lasts until the sink has them, so a feed gains nothing by lagging. */
async function putRates({ folder, rounds, seconds, say }: Bench, load: Load): Promise<readonly Figure[]> {
  const plain = await startCairn(path.join(folder, `${load.name}-plain`));
  const same = await FeedingNode.start(path.join(folder, `${load.name}-same`), load.prefix);
  const other = await FeedingNode.start(path.join(folder, `${load.name}-other`), 'other:');
  const withSame = async (duration: number): Promise<number> => {
    const { keys, perSecond } = await load.run(same.node, duration);
    return (perSecond * duration) / (duration + (await same.drain(keys, load.inFlight)));
  };
  const withOther = async (duration: number): Promise<number> => {
    const { perSecond } = await load.run(other.node, duration);
    await other.drain(0, 0);
    return perSecond;
  };
  const [plainRates = [], sameRates = [], otherRates = []] = await interleave(
    rounds,
    seconds,
    [
      { name: `${load.name} PUT without a feed`, run: async (each) => (await load.run(plain, each)).perSecond },
      { name: `${load.name} PUT with a feed of its keys`, run: withSame },
      { name: `${load.name} PUT with a feed of other keys`, run: withOther },
    ],
    say,
  );
  await Promise.all([plain.child.stop(), same.stop(), other.stop()]);
  const ratio = (keys: string, reach: number, aim: number, rates: readonly number[]): Figure =>
    ratioFigure(
      `feeds-${load.name}-put-${keys}-keys`,
      `${load.title}, with a webhook for the ${keys} keys`,
      { reach, aim, better: 'higher' },
      { name: 'with the feed', unit: '/s', rounds: rates },
      { name: 'without one', unit: '/s', rounds: plainRates },
    );
  return [ratio('same', 0.8, 0.9, sameRates), ratio('other', 0.95, 1, otherRates)];
}

/** From the call of a put until its change has come, to a webhook and to a watch of the same node. */
async function delay({ folder, rounds, seconds, say }: Bench): Promise<Figure> {
  const feeding = await FeedingNode.start(path.join(folder, 'delay'), 'fed:');
  const watchers = await Watchers.open(feeding.node.httpUrl, 1, () => 'prefix=watched:');
  const sentMs = new Map<string, number>();
  let delaysMs: number[] = [];
  const arrive = (key: string): void => {
    delaysMs.push(performance.now() - sentMs.get(key)!);
    sentMs.delete(key);
  };
  feeding.receiver.onChange = arrive;
  watchers.onData = (chunk) => {
    for (const [, key] of chunk.toString().matchAll(/"key":"(watched:\d+)"/g)) arrive(key!);
  };
  const pause = (): Promise<unknown> => new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  const p50Micros = async (prefix: string, duration: number): Promise<number> => {
    delaysMs = [];
    const endMs = performance.now() + duration * 1000;
    for (let i = 0; performance.now() < endMs; i++) {
      sentMs.set(`${prefix}${i}`, performance.now());
      await feeding.client.put(`${prefix}${i}`, valueOf(i));
      await pause();
    }
    while (sentMs.size > 0 && performance.now() < endMs + ARRIVAL_LIMIT_MS) await pause();
    if (sentMs.size > 0) throw new Error(`expected every put of ${prefix} to arrive, found ${sentMs.size} missing`);
    return percentile(delaysMs, 0.5) * 1000;
  };
  const [fed = [], watched = []] = await interleave(
    rounds,
    seconds,
    [
      { name: 'microseconds to the webhook, p50', run: (each) => p50Micros('fed:', each) },
      { name: 'microseconds to a watch, p50', run: (each) => p50Micros('watched:', each) },
    ],
    say,
  );
  watchers.close();
  await feeding.stop();
  const inMs = (micros: readonly number[]): number[] => micros.map((each) => each / 1000);
  return ratioFigure(
    'feeds-delay-p50',
    'from a put to the webhook, p50',
    { reach: 2, aim: 1.2, better: 'lower' },
    { name: 'the webhook', unit: 'ms', rounds: inMs(fed) },
    { name: 'a watch', unit: 'ms', rounds: inMs(watched) },
  );
}

/** The feed is paused while the node writes at its best rate. The clock runs from the call that resumes it. */
async function catchUp({ folder, rounds, seconds, say }: Bench, load: Load): Promise<Figure> {
  const feeding = await FeedingNode.start(path.join(folder, `catch-up-${load.name}`), load.prefix);
  const writeRates: number[] = [];
  const run = async (duration: number): Promise<number> => {
    await feeding.pause();
    const { keys, perSecond } = await load.run(feeding.node, duration);
    writeRates.push(perSecond);
    const startedMs = performance.now();
    await feeding.resume();
    await feeding.drain(keys, load.inFlight);
    return keys / ((performance.now() - startedMs) / 1000);
  };
  const name = `changes a second after a pause, written by ${load.name}`;
  const [rates = []] = await interleave(rounds, Math.min(seconds, BACKLOG_SECONDS), [{ name, run }], say);
  await feeding.stop();
  return ratioFigure(
    `feeds-catch-up-${load.name}`,
    `catching up after a pause, against ${load.title}`,
    { reach: 1, aim: 2, better: 'higher' },
    { name: 'delivered', unit: 'keys/s', rounds: rates },
    { name: 'written', unit: 'keys/s', rounds: writeRates.slice(-rounds) },
  );
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  buildBinaryLoad();
  const httpPuts = await putRates(bench, overHttp('http', 'HTTP PUT', 'PUT', 64));
  if (!bench.wants('feeds-delay-p50')) return httpPuts;
  return [
    ...httpPuts,
    ...(await putRates(bench, overBinary('binary', 50, 1))),
    await delay(bench),
    await catchUp(bench, overBinary('puts', 50, 16)),
    await catchUp(bench, overHttp('batches', `HTTP batches of ${PUTS_PER_BATCH} puts`, 'BATCH', 8)),
  ];
}

export const feeds: Row = { name: 'feeds', title: 'a webhook feed: its cost, its delay, and catching up', run };
