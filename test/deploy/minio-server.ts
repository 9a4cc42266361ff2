import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { AwsClient } from 'aws4fetch';
import { localPort } from '../../bench/runner/loopback.ts';
import { elementText } from '../../src/platform/backup/s3-answer.ts';
import { afterwards, temporaryDirectory, until } from '../integration/data-directory.ts';
import { pathOf } from './tool.ts';

export const MINIO_KEYS = { accessKeyId: 'cairn-test', secretAccessKey: 'secret/of+the=test' };
export const MINIO_KMS_KEY = 'cairn-key';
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

  /** Variables with temporary credentials whose policy denies uploads without server-side encryption. */
  credentialsDemandingSse(): Promise<Record<string, string>> {
    return this.credentialsDenying('s3:PutObject', { Null: { 's3:x-amz-server-side-encryption': ['true'] } });
  }

  /** Variables with temporary credentials that allow everything but this action. */
  async credentialsDenying(action: string, Condition?: object): Promise<Record<string, string>> {
    const Resource = ['arn:aws:s3:::*'];
    const Statement = [
      { Effect: 'Allow', Action: ['s3:*'], Resource },
      { Effect: 'Deny', Action: [action], Resource, Condition },
    ];
    const Policy = JSON.stringify({ Version: '2012-10-17', Statement });
    const body = new URLSearchParams({ Action: 'AssumeRole', Version: '2011-06-15', Policy }).toString();
    const headers = { 'content-type': 'application/x-www-form-urlencoded' };
    const client = new AwsClient({ ...MINIO_KEYS, service: 'sts', region: 'us-east-1' });
    const answer = await (await client.fetch(this.endpoint, { method: 'POST', headers, body })).text();
    const member = (name: string): string => elementText(answer, name) ?? assert.fail(answer);
    return {
      AWS_ACCESS_KEY_ID: member('AccessKeyId'),
      AWS_SECRET_ACCESS_KEY: member('SecretAccessKey'),
      AWS_SESSION_TOKEN: member('SessionToken'),
    };
  }

  /** Sends a signed request, and resolves with the body of its response. */
  async request(method: string, path: string, body: string | null = null): Promise<string> {
    const client = new AwsClient({ ...MINIO_KEYS, service: 's3', region: 'us-east-1' });
    const response = await client.fetch(`${this.endpoint}/${path}`, { method, body });
    const text = await response.text();
    assert.ok(response.ok, text);
    return text;
  }

  /** The algorithm with which MinIO has encrypted an object, or null. */
  async encryptionOf(key: string): Promise<string | null> {
    const client = new AwsClient({ ...MINIO_KEYS, service: 's3', region: 'us-east-1' });
    const { headers } = await client.fetch(`${this.endpoint}/${MINIO_BUCKET}/${key}`, { method: 'HEAD' });
    return headers.get('x-amz-server-side-encryption');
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
        MINIO_KMS_SECRET_KEY: `${MINIO_KMS_KEY}:${Buffer.alloc(32, 1).toString('base64')}`,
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
