/**
 * Starts a throwaway node for the tests of an application. Import it from `cairn-kv/testing`.
 *
 * @example
 * await using db = await startCairn();
 * await db.client.put('user:1', { name: 'Ada' });
 */
import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { clearTimeout, setTimeout } from 'node:timers';
import { CairnClient, type ClientOptions } from '../client/index.ts';
import { NodeProcess, SMALL_NODE } from '../platform/process/node-process.ts';
import type { NodeAddresses } from '../platform/process/parent-channel.ts';

/** The flags of `cairn serve`, in camel case: `{ historyWindow: '1m' }` stands for `--history-window 1m`. */
export type TestNodeOptions = Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>;

export interface TestNode extends AsyncDisposable {
  readonly client: CairnClient;
  /** The origin of the HTTP API, such as `http://127.0.0.1:40123`. */
  readonly url: string;
  /** The origin of the management API and the console. */
  readonly managementUrl: string;
  /** The `host:port` for the `endpoints` of further clients. */
  readonly endpoint: string;
  /** Closes `client`, ends the node, and removes its files. */
  stop(): Promise<void>;
}

const READY_LIMIT_MS = 60_000;
const FREE_PORTS = { CAIRN_HTTP_PORT: '0', CAIRN_MANAGEMENT_PORT: '0', CAIRN_CLIENT_PORT: '0', CAIRN_PEER_PORT: '0' };
/** The application's variables may name a real cluster, and `NODE_OPTIONS` may have the loaders of a test runner. */
const NOT_INHERITED = /^(?:CAIRN_|NODE_OPTIONS$|NODE_V8_COVERAGE$)/i;

/**
 * Starts an empty node on free ports, and resolves when the node is ready. The node and its files go with `stop`, or
 * when this process ends. `clientOptions` apply to the `client` of the result.
 *
 * @example
 * await using db = await startCairn({ historyWindow: '1m' });
 */
export async function startCairn(
  options: TestNodeOptions = {},
  clientOptions: Omit<ClientOptions, 'endpoints'> = {},
): Promise<TestNode> {
  const flags = Object.entries(options).flatMap(([name, value]) => flagsOf(name, value));
  const root = path.dirname(createRequire(import.meta.url).resolve('cairn-kv/package.json'));
  const inherited = Object.fromEntries(Object.entries(process.env).filter(([name]) => !NOT_INHERITED.test(name)));
  const directory = mkdtempSync(path.join(tmpdir(), 'cairn-testing-'));
  const node = new NodeProcess({
    nodeId: 'n1',
    command: [path.join(root, 'dist/src/testing/throwaway-node.js'), directory],
    flags,
    environment: { ...inherited, ...SMALL_NODE, ...FREE_PORTS, CAIRN_DATA_DIR: path.join(directory, 'data') },
    logFile: path.join(directory, 'node.log'),
  });
  const remove = async (): Promise<void> => {
    node.keepParentAlive(true);
    node.kill();
    await node.ended;
    await rm(directory, { recursive: true, force: true });
  };
  try {
    const { http: url, management: managementUrl, client: endpoint } = await whenReady(node);
    const client = new CairnClient({ ...clientOptions, endpoints: [endpoint] });
    node.keepParentAlive(false);
    const stop = (): Promise<void> => client.close().finally(remove);
    return { client, url, managementUrl, endpoint, stop, [Symbol.asyncDispose]: stop };
  } catch (error) {
    await remove();
    throw error;
  }
}

function flagsOf(name: string, value: TestNodeOptions[string]): string[] {
  const flag = `--${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
  if (value === undefined || value === false) return [];
  return value === true ? [flag] : [value].flat().map((each) => `${flag}=${each}`);
}

function whenReady(node: NodeProcess): Promise<NodeAddresses> {
  const { promise, resolve, reject } = Promise.withResolvers<NodeAddresses>();
  const fail = (problem: string): void => reject(new Error([`the node ${problem}:`, ...node.lastLines].join('\n')));
  const limit = setTimeout(() => fail(`was not ready within ${READY_LIMIT_MS / 1000} s`), READY_LIMIT_MS);
  void node.ready.then(resolve);
  void node.ended.then((ending) => fail(`ended at its start, with ${ending}`));
  return promise.finally(() => clearTimeout(limit));
}
