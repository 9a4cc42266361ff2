import assert from 'node:assert/strict';
import { Agent } from 'node:http';
import { test } from 'node:test';
import { SEVERAL_PARTITIONS, temporaryDirectory } from './data-directory.ts';
import { call, keepAliveAgent } from './http-call.ts';
import { startServer, type ServerProcess } from './server-process.ts';

/** 200 for the long run. */
const ROUNDS = Number(process.env['CAIRN_KILL_ROUNDS'] ?? 8);
const WRITERS = 16;
const KEYS_PER_WRITER = 20;

/**
 * What one key may hold: the last acknowledged write, or one that was sent after it and never
 * answered.
 */
class KeyHistory {
  acknowledged = 0;
  acknowledgedRevision = 0;
  attempted = 0;
}

/**
 * Writes rising numbers to its own keys until the server is gone. Calls `onWritten` after each
 * acknowledged write.
 */
async function write(
  server: ServerProcess,
  agent: Agent,
  writer: number,
  histories: KeyHistory[],
  onWritten: () => void,
): Promise<void> {
  for (let i = 0; ; i++) {
    const history = histories[i % KEYS_PER_WRITER]!;
    const value = ++history.attempted;
    const path = `/api/v1/kv/writer:${writer}:${i % KEYS_PER_WRITER}`;
    try {
      const pad = 'x'.repeat((value * 37) % 6000);
      const answer = await call(agent, server.httpPort, 'PUT', path, JSON.stringify({ value: { value, pad } }));
      if (answer.status === 503) {
        // Overload, which a small memtable on a busy machine meets: not written.
        await new Promise((resolve) => setTimeout(resolve, 20));
        continue;
      }
      assert.equal(answer.status, 200, answer.body);
      const { revision } = JSON.parse(answer.body) as { revision: number };
      assert.ok(revision > history.acknowledgedRevision, 'Rule revisions-only-rise: a revision went back');
      history.acknowledged = value;
      history.acknowledgedRevision = revision;
      onWritten();
    } catch (error) {
      if (error instanceof assert.AssertionError) throw error;
      return;
    }
  }
}

test(`Rule answered-is-durable: every answered write is there after each of ${ROUNDS} kill -9 under load`, async (t) => {
  const directory = temporaryDirectory(t);
  const histories = Array.from({ length: WRITERS }, () =>
    Array.from({ length: KEYS_PER_WRITER }, () => new KeyHistory()),
  );
  let total = 0;
  for (let round = 0; round <= ROUNDS; round++) {
    // A small memtable, so that some kills meet flushes and compactions.
    const server = await startServer(directory, ['--memtable-size-mb', '1', ...SEVERAL_PARTITIONS]);
    const agent = keepAliveAgent(WRITERS);
    try {
      for (const [writer, keys] of histories.entries()) {
        const answers = await Promise.all(
          keys.map((_, key) => call(agent, server.httpPort, 'GET', `/api/v1/kv/writer:${writer}:${key}`)),
        );
        for (const [key, answer] of answers.entries()) {
          const history = keys[key]!;
          const name = `round ${round}: writer:${writer}:${key}`;
          if (answer.status === 404) {
            assert.equal(history.acknowledged, 0, `${name} is lost; ${history.acknowledged} was acknowledged`);
            continue;
          }
          assert.equal(answer.status, 200, answer.body);
          const { value, revision } = JSON.parse(answer.body) as { value: { value: number }; revision: number };
          assert.ok(value.value >= history.acknowledged, `${name} holds ${value.value}, after ${history.acknowledged}`);
          assert.ok(value.value <= history.attempted, `${name} holds ${value.value}, which nobody wrote`);
          history.acknowledged = value.value;
          history.acknowledgedRevision = revision;
        }
      }
      if (round === ROUNDS) break;
      // Between a kill in the first requests and one after some flushes.
      const killAt = total + 10 + ((round * 7919) % 1000);
      const writers = histories.map((keys, writer) =>
        write(server, agent, writer, keys, () => {
          if (++total === killAt) server.child.kill('SIGKILL');
        }),
      );
      await Promise.all(writers);
    } finally {
      agent.destroy();
      await server.stop('SIGKILL');
    }
  }
  t.diagnostic(`${total} acknowledged writes, all found`);
});
