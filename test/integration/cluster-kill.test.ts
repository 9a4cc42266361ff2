import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { test } from 'node:test';
import { Cluster, NODES } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { failingServer } from './server-process.ts';

const ROUNDS = Number(process.env['CAIRN_CLUSTER_KILL_ROUNDS'] ?? 4);
const WRITERS = 6;
const KEYS_PER_WRITER = 10;
/** Acknowledged before something is killed. */
const WRITES_PER_ROUND = 100;
/** Else the writers take the CPU time that the nodes need to recover. */
const PAUSE_MS = 20;

class KeyHistory {
  /** The last write that was answered with success, and the last that was sent. */
  acknowledged = 0;
  attempted = 0;
  revision = 0;
}

/** Writers that write rising numbers to their own keys, each time through another node. */
class Writers {
  acknowledged = 0;
  readonly histories = Array.from({ length: WRITERS }, () =>
    Array.from({ length: KEYS_PER_WRITER }, () => new KeyHistory()),
  );
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** They write until `work`, which begins after some writes, has ended. */
  async during(work: () => Promise<void>): Promise<void> {
    let isOver = false;
    const writers = this.histories.map((keys, writer) => this.#write(writer, keys, () => isOver));
    const wanted = this.acknowledged + WRITES_PER_ROUND;
    await until('writes are acknowledged', () => this.acknowledged >= wanted);
    await work();
    isOver = true;
    await Promise.all(writers);
  }

  async #write(writer: number, keys: readonly KeyHistory[], isOver: () => boolean): Promise<void> {
    for (let i = 0; !isOver(); i++) {
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
      const names = [...this.#cluster.servers.keys()];
      const name = names[(i + writer) % names.length];
      if (name === undefined) continue;
      const history = keys[i % keys.length]!;
      const value = ++history.attempted;
      const path = `/api/v1/kv/writer:${writer}:${i % keys.length}`;
      const answer = await this.#cluster.call(name, 'PUT', path, JSON.stringify({ value })).catch(() => null);
      // The node was killed: nobody knows.
      if (answer === null) continue;
      assert.ok([200, 503, 504].includes(answer.status), `${answer.status} ${answer.body}`);
      if (answer.status !== 200) continue;
      const { revision } = JSON.parse(answer.body) as { revision: number };
      assert.ok(
        revision > history.revision,
        `Rule revisions-only-rise: revision ${revision} came after ${history.revision}`,
      );
      history.acknowledged = value;
      history.revision = revision;
      this.acknowledged++;
    }
  }
}

async function check(cluster: Cluster, histories: Writers['histories'], round: number): Promise<void> {
  const checks = histories.flatMap((keys, writer) =>
    keys.map((history, key) => checkKey(cluster, `writer:${writer}:${key}`, history, round)),
  );
  await Promise.all(checks);
}

/** Reads the key through one node after the other. */
async function checkKey(cluster: Cluster, key: string, history: KeyHistory, round: number): Promise<void> {
  for (const name of cluster.servers.keys()) {
    const answer = await cluster.read(name, `/api/v1/kv/${key}`);
    const what = `round ${round}, ${name}: ${key}`;
    if (answer.status === 404) {
      assert.equal(history.acknowledged, 0, `${what} is lost; ${history.acknowledged} was acknowledged`);
      continue;
    }
    assert.equal(answer.status, 200, `${what}: ${answer.body}`);
    const { value, revision } = JSON.parse(answer.body) as { value: number; revision: number };
    assert.ok(value >= history.acknowledged, `${what} holds ${value}, after ${history.acknowledged}`);
    assert.ok(value <= history.attempted, `${what} holds ${value}, which nobody wrote`);
    // A read is as good as an answer to the write: no later one may show less.
    history.acknowledged = value;
    history.revision = revision;
  }
}

test(`Rule answered-is-durable: three nodes keep every answered write over ${ROUNDS} rounds of kill -9 of one or all nodes`, async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t), { requestTimeout: '5s' });
  afterwards(t, () => cluster.stopAll());
  const writers = new Writers(cluster);
  const { histories } = writers;
  const recoveries: number[] = [];
  for (let round = 1; round <= ROUNDS; round++) {
    await cluster.whole();
    const victims = round % 4 === 0 ? NODES : [NODES[round % NODES.length]!];
    await writers.during(async () => {
      await Promise.all(victims.map((name) => cluster.stopNode(name, 'SIGKILL')));
      if (victims.length === 1) recoveries.push(await cluster.whole());
    });
    await Promise.all(victims.map((name) => cluster.startNode(name)));
    await cluster.whole();
    await check(cluster, histories, round);
  }
  const recovered = recoveries.map((ms) => `${Math.round(ms)} ms`).join(', ');
  t.diagnostic(`${writers.acknowledged} acknowledged writes, all found; writes through both others after ${recovered}`);

  await t.test(
    'SIGTERM hands leadership over and ends with 0; writes go on, and no peer is logged as lost',
    async () => {
      const logs = [...cluster.servers.values()].map(({ lines }) => ({ lines, from: lines.length }));
      await writers.during(async () => assert.equal(await cluster.stopNode('n1', 'SIGTERM'), 0));
      await check(cluster, histories, ROUNDS + 1);
      const allLogs = (text: string): string[][] =>
        logs.map(({ lines, from }) => lines.slice(from).filter((line) => line.includes(text)));
      await until('all nodes log the stop', () => allLogs('disconnected as planned').every(({ length }) => length > 0));
      assert.deepEqual(allLogs('peer lost').flat(), []);
      await cluster.startNode('n1');
      await cluster.whole();
    },
  );

  await t.test(
    'Rule new-directory-new-member: a node with a wiped disk does not go on under its old name',
    async () => {
      await cluster.stopNode('n2', 'SIGKILL');
      rmSync(cluster.directory('n2'), { recursive: true });
      await cluster.startNode('n2');
      const refused = (): boolean =>
        [...cluster.servers.values()].some(({ lines }) =>
          lines.some((line) => line.includes('had another data directory')),
        );
      await until('the others say that they refuse it', refused);
      assert.equal((await cluster.manage('n2', '/readyz')).status, 503);
      await cluster.stopNode('n2', 'SIGKILL');
      await cluster.whole();
      await check(cluster, histories, ROUNDS + 2);
    },
  );

  await t.test('a directory of a cluster is refused with other members', async () => {
    await cluster.stopNode('n3', 'SIGTERM');
    const data = ['--data-dir', cluster.directory('n3'), '--node-id', 'n3'];
    const others = await failingServer([...data, '--cluster', cluster.members.replace('n1=', 'n9=')]);
    assert.match(others.output, /belongs to a cluster of n1, n2, n3, found n2, n3, n9/);
  });
});
