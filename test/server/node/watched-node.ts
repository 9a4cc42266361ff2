import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, type TestContext } from 'node:test';
import { CairnClient, type ClientOptions } from '../../../src/client/index.ts';
import type { RunningNode } from '../../../src/main.ts';
import { afterwards, SMALL, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { startInProcess } from '../../integration/node-in-process.ts';

/** A real node for tests of watches. */
export class WatchedNode {
  readonly running: RunningNode;
  readonly directory: string;

  constructor(running: RunningNode, directory: string) {
    this.directory = directory;
    this.running = running;
  }

  /** For all tests of a file: each uses its own keys. */
  static async shared(): Promise<WatchedNode> {
    const directory = mkdtempSync(join(tmpdir(), 'cairn-watch-'));
    const running = await startInProcess(directory, [...SMALL, '--partitions', '4']);
    after(async () => {
      await running.stop();
      rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
    });
    return new WatchedNode(running, directory);
  }

  /** A node that forgets old versions as soon as it compacts. */
  static async forgetful(t: TestContext): Promise<WatchedNode> {
    const flags = [...SMALL, '--partitions', '4', '--history-window', '0ms'];
    const directory = temporaryDirectory(t);
    const running = await startInProcess(directory, flags);
    afterwards(t, () => running.stop());
    return new WatchedNode(running, directory);
  }

  client(t: TestContext, options: Partial<ClientOptions> = {}): CairnClient {
    const endpoints = [`127.0.0.1:${this.running.clientPort}`];
    const client = new CairnClient({ endpoints, backoffMs: 1, maxBackoffMs: 20, ...options });
    afterwards(t, () => client.close());
    return client;
  }

  async split(partitions: number): Promise<void> {
    const url = `http://127.0.0.1:${this.running.managementPort}/api/v1/cluster/split`;
    const headers = { 'Content-Type': 'application/json' };
    const { status } = await fetch(url, { method: 'POST', headers, body: JSON.stringify({ partitions }) });
    if (status >= 300) throw new Error(`split: ${status}`);
    const count = async (): Promise<unknown> =>
      ((await (await fetch(url)).json()) as { partitions: number }).partitions;
    await until('the split', async () => (await count()) === partitions);
  }

  /** Merges all tables, which drops the history that is older than the window. */
  async compact(): Promise<void> {
    const url = `http://127.0.0.1:${this.running.managementPort}/api/v1/compact`;
    const { status } = await fetch(url, { method: 'POST' });
    if (status !== 200) throw new Error(`compact: ${status}`);
  }

  async watchCount(): Promise<number> {
    const metrics = await (await fetch(`http://127.0.0.1:${this.running.managementPort}/metrics`)).text();
    return Number(/^cairn_watches (\d+)$/m.exec(metrics)![1]);
  }

  untilWatches(count: number): Promise<void> {
    return until(`${count} watches`, async () => (await this.watchCount()) === count);
  }
}
