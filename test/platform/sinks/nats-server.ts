import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { jetstreamManager, type JetStreamManager, type StreamConfig } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { localPort } from '../../../bench/runner/loopback.ts';
import { pathOf } from '../../deploy/tool.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';

export interface NatsServerOptions {
  readonly token?: string;
  /** Further lines of the server's configuration. */
  readonly config?: string;
}

export interface StoredMessage {
  /** The header `Nats-Msg-Id`. */
  readonly id: string;
  readonly body: string;
}

/** A real server with JetStream. It keeps its port and its data when it is killed and started again. */
export class NatsServer {
  readonly port: number;
  readonly #configFile: string;
  readonly #token: string | undefined;
  #running: { readonly child: ChildProcess; readonly exited: Promise<unknown> } | null = null;

  private constructor(port: number, configFile: string, token: string | undefined) {
    this.port = port;
    this.#configFile = configFile;
    this.#token = token;
  }

  /** The server runs until the test ends. */
  static async start(t: TestContext, { token, config = '' }: NatsServerOptions = {}): Promise<NatsServer> {
    const directory = temporaryDirectory(t);
    const server = new NatsServer(await localPort(), join(directory, 'nats.conf'), token);
    const lines = [`listen: 127.0.0.1:${server.port}`, `jetstream { store_dir: ${JSON.stringify(directory)} }`, config];
    if (token !== undefined) lines.push(`authorization { token: ${JSON.stringify(token)}, timeout: 60 }`);
    writeFileSync(server.#configFile, lines.join('\n'));
    const end = (): void => void server.#running?.child.kill('SIGKILL');
    process.once('exit', end);
    afterwards(t, async () => {
      process.off('exit', end);
      await server.kill();
    });
    await server.restart();
    return server;
  }

  get url(): string {
    return `nats://127.0.0.1:${this.port}`;
  }

  async kill(): Promise<void> {
    this.#running?.child.kill('SIGKILL');
    await this.#running?.exited;
    this.#running = null;
  }

  /** The lines of `config` override earlier lines of the configuration. */
  async restart(config = ''): Promise<void> {
    await this.kill();
    appendFileSync(this.#configFile, `\n${config}\n`);
    const child = spawn(pathOf('nats-server'), ['--config', this.#configFile], { stdio: ['ignore', 'ignore', 'pipe'] });
    this.#running = { child, exited: once(child, 'exit') };
    let output = '';
    child.stderr.on('data', (chunk: Buffer) => (output += chunk.toString()));
    await until('nats-server is up', () => {
      assert.equal(child.exitCode, null, `nats-server ended: ${output}`);
      return output.includes('Server is ready');
    });
  }

  async addStream(name: string, subjects: readonly string[], more: Partial<StreamConfig> = {}): Promise<void> {
    await this.#manage((manager) => manager.streams.add({ ...more, name, subjects: [...subjects] }));
  }

  async updateStream(name: string, changes: Partial<StreamConfig>): Promise<void> {
    await this.#manage((manager) => manager.streams.update(name, changes));
  }

  /** Resolves with all messages of the stream, in order. */
  messages(stream: string): Promise<StoredMessage[]> {
    return this.#manage(async ({ streams }) => {
      const { state } = await streams.info(stream);
      const messages: StoredMessage[] = [];
      for (let seq = Math.max(state.first_seq, 1); seq <= state.last_seq; seq++) {
        const message = (await streams.getMessage(stream, { seq }))!;
        messages.push({ id: message.header.get('Nats-Msg-Id'), body: message.string() });
      }
      return messages;
    });
  }

  async #manage<T>(work: (manager: JetStreamManager) => Promise<T>): Promise<T> {
    const login = this.#token === undefined ? {} : { token: this.#token };
    const connection = await connect({ servers: this.url, ...login, reconnect: false, timeout: 60_000 });
    try {
      return await work(await jetstreamManager(connection, { timeout: 60_000 }));
    } finally {
      await connection.close();
    }
  }
}
