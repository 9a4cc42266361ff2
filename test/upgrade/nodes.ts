import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { LaunchedProcess, type Ended } from '../../bench/runner/launched-process.ts';
import { Loopback } from '../../bench/runner/loopback.ts';
import type { CairnClient } from '../../src/client/index.ts';
import { afterwards, TIMEOUT_MS, temporaryDirectory, until } from '../integration/data-directory.ts';
import '../platform/backup/no-aws.ts';
import { nodeJsOf, type Build } from './builds.ts';

const PORTS = ['http', 'management', 'client', 'peer'] as const;
const MAX_NODES = 6;
const FLAGS = [
  ['--log-segment-size-mb', '18'],
  ['--memtable-size-mb', '4'],
  ['--workers', '1'],
  ['--history-window', '1d'],
].flat();
const SHIFTED_CLOCK = new URL('./shifted-clock.ts', import.meta.url);

// The time limit of a test file sends SIGTERM. A regular exit then kills the launched processes.
process.once('SIGTERM', () => process.exit(143));

export type { Ended };

interface Started {
  readonly launched: LaunchedProcess;
  readonly ended: Promise<Ended>;
}

export interface Call {
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  /** By default the first one that runs. */
  readonly node?: string;
  /** Fails the test where the call would be sent again. */
  readonly isSentOnce?: true;
}

export interface Reply<T> {
  readonly status: number;
  readonly body: T;
}

/**
 * The real nodes n1 to n6 of one cluster, each of any build. A node keeps its ports when it starts
 * again, so clients find it as they would in production.
 */
export class Nodes {
  /** Has a data directory for each node. */
  readonly folder: string;
  /** Clients, calls and commands send it. */
  token = '';
  /** The wall clock of nodes and commands is ahead by so much. */
  clockShiftMs = 0;
  /** The value of `--partitions`. With null, each build takes its default. */
  partitions: number | null = 4;
  /** The value of `--request-timeout`. The default leaves time for a busy machine. */
  requestTimeout = '60s';
  /** Each node starts with these too. */
  flags: readonly string[] = [];
  readonly #host: string;
  readonly #firstPort: number;
  readonly #founders: readonly string[];
  readonly #running = new Map<string, Started>();
  readonly #clients: CairnClient[] = [];

  private constructor(folder: string, founders: readonly string[], host: string, firstPort: number) {
    this.folder = folder;
    this.#founders = founders;
    this.#host = host;
    this.#firstPort = firstPort;
  }

  /** Nodes that are no founders join. */
  static async claim(folder: string, founders: readonly string[]): Promise<Nodes> {
    const loopback = await Loopback.claim();
    return new Nodes(folder, founders, loopback.host, await loopback.port(MAX_NODES * PORTS.length));
  }

  /** Of those that run. */
  get names(): string[] {
    return [...this.#running.keys()].sort();
  }

  get endpoints(): string[] {
    return this.names.map((name) => this.endpointOf(name));
  }

  /** The address of a node's client port, which is known before the node starts. */
  endpointOf(name: string): string {
    return this.addressOf(name, 'client');
  }

  addressOf(name: string, port: (typeof PORTS)[number]): string {
    return `${this.#host}:${this.#port(name, port)}`;
  }

  directory(name: string): string {
    return join(this.folder, name);
  }

  /** Resolves when all of them are ready. Only these processes get `flags`. */
  async start(build: Build, names: readonly string[], flags: readonly string[] = []): Promise<void> {
    this.launch(build, names, flags);
    await Promise.all(names.map((name) => this.#ready(build, name)));
  }

  /** Starts nodes that may never get ready. */
  launch(build: Build, names: readonly string[], flags: readonly string[] = []): void {
    for (const name of names)
      this.#running.set(name, this.#spawn(nodeJsOf(build), [...this.#serve(build, name), ...flags]));
  }

  untilAlive(name: string): Promise<void> {
    return this.#untilPasses(name, '/livez');
  }

  untilCaughtUp(name: string): Promise<void> {
    return this.#untilPasses(name, '/readyz?caughtUp');
  }

  /** For a node that must not start. If the node starts, it is ended after the timeout. */
  failToStart(build: Build, name: string): Promise<Ended> {
    return this.node(this.#serve(build, name));
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL', names = this.names): Promise<void> {
    const stopped = names.map((name) => this.#running.get(name)!);
    for (const name of names) this.#running.delete(name);
    for (const { launched } of stopped) launched.child.kill(signal);
    for (const { code, out, err } of await Promise.all(stopped.map(({ ended }) => ended))) {
      if (signal === 'SIGTERM') assert.equal(code, 0, `expected a clean stop, found: ${out}${err}`);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
    await this.stop('SIGKILL');
  }

  client(build: Build, token = this.token, endpoints = this.endpoints): CairnClient {
    const timeout = { deadlineMs: TIMEOUT_MS, connectTimeoutMs: 30_000 };
    const client = new build.Client({ endpoints, ...timeout, ...(token !== '' && { token }) });
    this.#clients.push(client);
    return client;
  }

  /**
   * A call below /api/v1. It is sent again while there is no leader or no answer, which can happen at
   * any time on a busy machine. So it must be one that can be repeated.
   */
  async call<T>(port: 'http' | 'management', method: string, path: string, call: Call = {}): Promise<Reply<T>> {
    const headers = {
      ...(call.body !== undefined && { 'content-type': 'application/json' }),
      ...(this.token !== '' && { authorization: `Bearer ${this.token}` }),
      ...call.headers,
    };
    const body = call.body === undefined ? null : JSON.stringify(call.body);
    const deadline = performance.now() + TIMEOUT_MS;
    for (; ; await pause(50)) {
      const url = `http://${this.addressOf(call.node ?? this.names[0]!, port)}/api/v1${path}`;
      const [status, text] = await answerTo(url, { method, headers, body });
      if (![0, 503, 504].includes(status)) return { status, body: JSON.parse(text) as T };
      assert.ok(!call.isSentOnce && performance.now() < deadline, `${method} ${path}: ${text}`);
    }
  }

  /** As `call`, for one that must succeed. */
  async ask<T>(port: 'http' | 'management', method: string, path: string, call: Call = {}): Promise<T> {
    const { status, body } = await this.call<T>(port, method, path, call);
    assert.ok(status === 200 || status === 202, `${method} ${path}: ${status} ${JSON.stringify(body)}`);
    return body;
  }

  /** Runs the `cairn` command of a build against the first node. */
  cairn(build: Build, args: readonly string[], input = ''): Promise<Ended> {
    const [name] = this.names as [string];
    const variables = {
      CAIRN_ENDPOINTS: this.addressOf(name, 'client'),
      CAIRN_MANAGEMENT: this.addressOf(name, 'management'),
      ...(build.version !== null && { CAIRN_HTTP: this.addressOf(name, 'http') }),
      ...(this.token !== '' && { CAIRN_TOKEN: this.token }),
    };
    return this.node([commandOf(build), ...args], variables, input);
  }

  /** Runs Node.js to its end. */
  node(args: readonly string[], variables: NodeJS.ProcessEnv = {}, input = ''): Promise<Ended> {
    const { launched, ended } = this.#spawn(process.execPath, args, variables, input);
    launched.killAfter(TIMEOUT_MS);
    return ended;
  }

  #spawn(nodeJs: string, args: readonly string[], variables: NodeJS.ProcessEnv = {}, input = ''): Started {
    // The variables of whoever runs the tests could name a real cluster.
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('CAIRN_'));
    const clock = this.clockShiftMs === 0 ? [] : [`--import=${SHIFTED_CLOCK.href}?ms=${this.clockShiftMs}`];
    const env = { ...Object.fromEntries(inherited), NO_COLOR: '1', ...variables };
    const launched = new LaunchedProcess('node', nodeJs, [...clock, ...args], { env, input });
    return { launched, ended: launched.collectOutput() };
  }

  #serve(build: Build, name: string): string[] {
    const own = ['--node-id', name, '--data-dir', this.directory(name)];
    const hosts = ['--host', this.#host, '--management-host', this.#host];
    const ports = PORTS.flatMap((port) => [`--${port}-port`, String(this.#port(name, port))]);
    const layout = this.partitions === null ? [] : ['--partitions', String(this.partitions)];
    const timeout = ['--request-timeout', this.requestTimeout];
    const settings = [...this.#membership(name), ...layout, ...timeout, ...FLAGS, ...this.flags];
    return [commandOf(build), 'serve', ...own, ...hosts, ...ports, ...settings];
  }

  #membership(name: string): string[] {
    if (!this.#founders.includes(name)) return ['--join', this.addressOf(this.#founders[0]!, 'peer')];
    if (this.#founders.length === 1) return [];
    return ['--cluster', this.#founders.map((founder) => `${founder}=${this.addressOf(founder, 'peer')}`).join(',')];
  }

  async #ready(build: Build, name: string): Promise<void> {
    const { launched, ended } = this.#running.get(name)!;
    const deadline = performance.now() + TIMEOUT_MS;
    for (; ; await pause(100)) {
      const [status, text] = await answerTo(`http://${this.addressOf(name, 'management')}/readyz`);
      if (status === 200) return;
      if (!launched.hasEnded && performance.now() < deadline) continue;
      launched.child.kill('SIGKILL');
      const { code, out, err } = await ended;
      assert.fail(`${name} of ${build.name} did not get ready (${text}). Exit code ${code}:\n${out}${err}`);
    }
  }

  #untilPasses(name: string, probe: string): Promise<void> {
    const url = `http://${this.addressOf(name, 'management')}${probe}`;
    return until(`${name} passes ${probe}`, async () => (await answerTo(url))[0] === 200);
  }

  #port(name: string, port: (typeof PORTS)[number]): number {
    return this.#firstPort + (Number(name.slice(1)) - 1) * PORTS.length + PORTS.indexOf(port);
  }
}

/** They and their folder are gone when the test ends. */
export async function nodesOf(t: TestContext, founders: readonly string[]): Promise<Nodes> {
  const nodes = await Nodes.claim(temporaryDirectory(t), founders);
  afterwards(t, () => nodes.close());
  return nodes;
}

function commandOf({ root }: Build): string {
  return join(root, 'dist/src/cli/cairn.js');
}

/** The status is 0 without an answer. */
async function answerTo(url: string, request: RequestInit = {}): Promise<[status: number, text: string]> {
  try {
    const response = await fetch(url, request);
    return [response.status, await response.text()];
  } catch (error) {
    return [0, String((error as Error).cause ?? error)];
  }
}
