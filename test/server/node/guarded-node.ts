import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { fetchNode } from '../../../src/cli/connect/fetch-node.ts';
import type { RunningNode } from '../../../src/main.ts';
import { afterwards, SMALL, temporaryDirectory } from '../../integration/data-directory.ts';
import { startInProcess } from '../../integration/node-in-process.ts';

const ADMIN = { user: 'root', password: 'correct horse' };

/** A real node that lets only its users in. */
export class GuardedNode {
  readonly running: RunningNode;
  readonly #tlsCa: string | undefined;
  #adminToken = '';

  private constructor(running: RunningNode, tlsCa: string | undefined) {
    this.running = running;
    this.#tlsCa = tlsCa;
  }

  /** With the administrator `root`. `tlsCa`: the file, if the flags turn TLS on. */
  static async start(t: TestContext, flags: readonly string[] = [], tlsCa?: string): Promise<GuardedNode> {
    const directory = temporaryDirectory(t);
    const running = await startInProcess(directory, [...SMALL, '--partitions', '4', ...flags]);
    afterwards(t, () => running.stop());
    return GuardedNode.guard({ running, directory }, tlsCa);
  }

  /** Turns authentication on in a node without users. */
  static async guard(
    { running, directory }: { running: RunningNode; directory: string },
    tlsCa?: string,
  ): Promise<GuardedNode> {
    const node = new GuardedNode(running, tlsCa);
    node.#adminToken = readFileSync(join(directory, 'admin-token'), 'utf8').trim();
    await node.admin('POST', 'init', ADMIN);
    node.#adminToken = (await node.admin('POST', 'login', ADMIN))['token'] as string;
    await node.admin('PUT', '', { enabled: true });
    return node;
  }

  /** Creates a user with a role of the same name, and resolves with a token. */
  async addUser(user: string, role: object): Promise<string> {
    await this.admin('PUT', `roles/${user}`, role);
    await this.admin('PUT', `users/${user}`, { roles: [user] });
    return this.tokenOf(user);
  }

  async tokenOf(user: string): Promise<string> {
    return (await this.admin('POST', 'tokens', { user }))['token'] as string;
  }

  /** A call to `/api/v1/auth/...` as the administrator. */
  async admin(method: string, path: string, body?: object): Promise<Readonly<Record<string, unknown>>> {
    const { httpPort, managementPort } = this.running;
    const port = path === 'login' ? httpPort : managementPort;
    const origin = `${this.#tlsCa === undefined ? 'http' : 'https'}://127.0.0.1:${port}`;
    const answer = await fetchNode(
      new URL(`/api/v1/auth${path && `/${path}`}`, origin),
      {
        method,
        headers: { authorization: `Bearer ${this.#adminToken}`, 'content-type': 'application/json' },
        ...(body !== undefined && { body: JSON.stringify(body) }),
      },
      this.#tlsCa === undefined ? {} : { tlsCa: this.#tlsCa },
    );
    const text = await answer.text();
    assert.equal(answer.status, 200, `${method} ${path}: ${text}`);
    return JSON.parse(text) as Readonly<Record<string, unknown>>;
  }
}
