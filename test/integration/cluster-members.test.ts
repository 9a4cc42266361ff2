import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Loopback } from '../../bench/runner/loopback.ts';
import { afterwards, inParallel, SMALL, temporaryDirectory, until } from './data-directory.ts';
import { type Answer, call, keepAliveAgent, member } from './http-call.ts';
import { FailedStartError, startServer, type ServerProcess } from './server-process.ts';

const KEYS = 100;
const AT_ONCE = 10;
/** Partitions move one after the other: enough that each node has a part of them. */
const PARTITIONS = ['--partitions', '8'];

interface Members {
  readonly nodes: readonly { readonly id: string; readonly state: string }[];
}

/** Real nodes that join and leave. */
class Nodes {
  readonly #t: TestContext;
  readonly #directory: string;
  readonly #loopback: Loopback;
  readonly #ports = new Map<string, number>();
  readonly #agent = keepAliveAgent();
  readonly servers = new Map<string, ServerProcess>();

  constructor(t: TestContext, loopback: Loopback) {
    this.#t = t;
    this.#loopback = loopback;
    this.#directory = temporaryDirectory(t);
    afterwards(t, () => this.#agent.destroy());
  }

  directory(name: string): string {
    return join(this.#directory, name);
  }

  /**
   * `through`: the node that takes it in; none for the first one, and for those that have joined.
   */
  async start(name: string, through?: string): Promise<void> {
    if (!this.#ports.has(name)) this.#ports.set(name, await this.#loopback.port());
    const flags = ['--node-id', name, '--peer-port', String(this.#ports.get(name)), ...PARTITIONS, ...SMALL];
    if (through !== undefined) flags.push('--join', `${this.#loopback.host}:${this.#ports.get(through)}`);
    const server = await startServer(this.directory(name), flags, {}, this.#loopback.host);
    this.servers.set(name, server);
    afterwards(this.#t, () => server.stop('SIGKILL'));
  }

  async kill(...names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.servers.get(name)!.stop('SIGKILL')));
    for (const name of names) this.servers.delete(name);
  }

  call(name: string, method: string, path: string, body?: string): Promise<Answer> {
    return call(this.#agent, this.servers.get(name)!.httpPort, method, path, body, this.#loopback.host);
  }

  manage(name: string, method: string, path: string, body?: string): Promise<Answer> {
    return call(this.#agent, this.servers.get(name)!.managementPort, method, path, body, this.#loopback.host);
  }

  async members(name: string): Promise<string> {
    const { nodes } = member((await this.manage(name, 'GET', '/api/v1/cluster')).body, 'members') as Members;
    return nodes.map(({ id, state }) => (state === 'active' ? id : `${id} ${state}`)).join(', ');
  }

  /**
   * Every partition has so many replicas, an odd number of which vote at least, and each node knows
   * a leader of each.
   */
  async whole(count: number): Promise<void> {
    for (const name of this.servers.keys()) {
      await until(`${name} has ${count} replicas of each partition`, async () => {
        const { status, body } = await this.manage(name, 'GET', '/api/v1/cluster');
        // A node that has just joined tells nobody anything before it knows the rights of users.
        if (status === 503) return false;
        const partitions = member(body, 'partitions') as {
          leader: string | null;
          replicas: readonly string[];
          voters: readonly string[];
        }[];
        const odd = count % 2 === 0 ? count - 1 : count;
        return partitions.every(
          ({ leader, replicas, voters }) => leader !== null && replicas.length === count && voters.length >= odd,
        );
      });
    }
  }

  async write(name: string): Promise<void> {
    await inParallel(KEYS, AT_ONCE, async (i) => {
      const { status, body } = await this.call(name, 'PUT', `/api/v1/kv/key:${i}`, `{"value":${i}}`);
      assert.equal(status, 200, body);
    });
  }

  /** What was acknowledged is there, through this node. */
  async check(name: string): Promise<void> {
    await inParallel(KEYS, AT_ONCE, async (i) => {
      const { body } = await this.call(name, 'GET', `/api/v1/kv/key:${i}`);
      assert.equal(member(body, 'value'), i, `key:${i} through ${name}: ${body}`);
    });
  }
}

test('a node alone grows to a cluster, which bears the loss of any node, and of all at once', async (t) => {
  const nodes = new Nodes(t, await Loopback.claim());
  await nodes.start('n1');
  await nodes.write('n1');
  await nodes.start('n2', 'n1');
  await nodes.start('n3', 'n2');
  await nodes.whole(3);
  assert.equal(await nodes.members('n3'), 'n1, n2, n3');
  await nodes.kill('n1', 'n2', 'n3');
  // Those that joined, and may have been killed before they had heard of each other's place in the
  // map.
  await Promise.all(['n2', 'n3'].map((name) => nodes.start(name)));
  for (const name of ['n2', 'n3']) await nodes.check(name);

  await t.test(
    'a node that lost its disk is refused under its old name until it was removed, then replaced',
    async () => {
      rmSync(nodes.directory('n1'), { recursive: true });
      const refused = await nodes.start('n1', 'n2').catch((error: FailedStartError) => error);
      assert.ok(
        refused instanceof FailedStartError && refused.stderr.includes('cairn node remove n1'),
        String(refused),
      );
      assert.equal((await nodes.manage('n2', 'DELETE', '/api/v1/cluster/nodes/n1')).status, 202);
      await until('n1 has left', async () => (await nodes.members('n2')) === 'n2, n3');
      await nodes.start('n1', 'n3');
      await nodes.whole(3);
      await nodes.check('n1');
    },
  );

  await t.test('a node that is removed gives its data away, ends by itself, and does not come back', async () => {
    const removed = nodes.servers.get('n2')!;
    assert.equal((await nodes.manage('n3', 'DELETE', '/api/v1/cluster/nodes/n2')).status, 202);
    assert.equal(await removed.exited, 0);
    nodes.servers.delete('n2');
    await nodes.whole(2);
    for (const name of ['n1', 'n3']) await nodes.check(name);
    const refused = await nodes.start('n2').catch((error: FailedStartError) => error);
    assert.ok(refused instanceof FailedStartError && refused.stderr.includes('was removed from its cluster'));
  });
});

test('with more nodes than replicas each has a part, serves all, and can be removed', async (t) => {
  const nodes = new Nodes(t, await Loopback.claim());
  await nodes.start('n1');
  await nodes.write('n1');
  for (const name of ['n2', 'n3', 'n4']) await nodes.start(name, 'n1');
  await nodes.whole(3);
  await until('no node has all partitions', async () => {
    const found = await Promise.all(
      [...nodes.servers.keys()].map(async (name) => (await nodes.manage(name, 'GET', '/api/v1/cluster')).body),
    );
    return found.every((body) => body.includes('"role":"none"'));
  });
  for (const name of nodes.servers.keys()) {
    await nodes.check(name);
    const { body } = await nodes.call(name, 'GET', '/api/v1/kv/range?prefix=key:&limit=1000');
    assert.equal((member(body, 'items') as unknown[]).length, KEYS, `all keys through ${name}`);
  }
  const removed = nodes.servers.get('n2')!;
  assert.equal((await nodes.manage('n3', 'DELETE', '/api/v1/cluster/nodes/n2')).status, 202);
  assert.equal(await removed.exited, 0);
  nodes.servers.delete('n2');
  await until('n2 has left the map', async () => (await nodes.members('n3')) === 'n1, n3, n4');
  await nodes.whole(3);
  for (const name of nodes.servers.keys()) await nodes.check(name);
});
