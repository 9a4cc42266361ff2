import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { AwsClient } from 'aws4fetch';
import { localPort } from '../../bench/runner/loopback.js';
import { afterwards, temporaryDirectory, until } from '../integration/data-directory.js';
import { pathOf } from './tool.js';

export const MINIO_KEYS = { accessKeyId: 'cairn-test', secretAccessKey: 'secret/of+the=test' };
export const MINIO_BUCKET = 'backups';

/** A real MinIO with one bucket. It keeps its port and its data when it is killed and started again. */
export class MinioServer {
  readonly #directory: string;
  readonly #address: string;
  #running: { readonly child: ChildProcess; readonly exited: Promise<unknown> } | null = null;

  private constructor(directory: string, address: string) {
    this.#directory = directory;
    this.#address = address;
  }

  /** Resolves when the bucket is there. The server runs until the test ends. */
  static async start(t: TestContext): Promise<MinioServer> {
    const server = new MinioServer(temporaryDirectory(t), `127.0.0.1:${await localPort()}`);
    const end = (): void => void server.#running?.child.kill('SIGKILL');
    process.once('exit', end);
    afterwards(t, async () => {
      process.off('exit', end);
      await server.kill();
    });
    await server.restart();
    return server;
  }

  get endpoint(): string {
    return `http://${this.#address}`;
  }

  async kill(): Promise<void> {
    this.#running?.child.kill('SIGKILL');
    await this.#running?.exited;
    this.#running = null;
  }

  async restart(): Promise<void> {
    const [data, certificates] = [join(this.#directory, 'data'), join(this.#directory, 'certs')];
    const child = spawn(pathOf('minio'), ['server', data, '--address', this.#address, '--certs-dir', certificates], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: {
        ...process.env,
        MINIO_ROOT_USER: MINIO_KEYS.accessKeyId,
        MINIO_ROOT_PASSWORD: MINIO_KEYS.secretAccessKey,
        MINIO_BROWSER: 'off',
        MINIO_UPDATE: 'off',
      },
    });
    this.#running = { child, exited: once(child, 'exit') };
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
    const client = new AwsClient({ ...MINIO_KEYS, service: 's3', region: 'us-east-1', retries: 0 });
    await until('minio is up', async () => {
      assert.equal(child.exitCode, null, `minio ended: ${output}`);
      const answer = await client.fetch(`${this.endpoint}/${MINIO_BUCKET}`, { method: 'PUT' }).catch(() => null);
      // 409: the bucket is there already.
      return answer?.status === 200 || answer?.status === 409;
    });
  }
}
