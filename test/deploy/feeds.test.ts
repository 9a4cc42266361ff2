// Three real nodes deliver to two webhooks, NATS and MinIO, and keep a backup, while clients write.
// The steps follow each other, and each waits for states, never for a time.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { openTarget } from '../../src/platform/backup/open-target.ts';
import { NODES } from '../integration/cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from '../integration/data-directory.ts';
import '../platform/backup/no-aws.ts';
import { NatsServer } from '../platform/sinks/nats-server.ts';
import { batchesOfFiles, batchOfMessage, firstArrivals, reachOf, type Batch } from './feeds/arrivals.ts';
import { FeedingCluster } from './feeds/feeding-cluster.ts';
import { Ledger, PREFIX } from './feeds/ledger.ts';
import { REFUSAL, SignedReceiver, type Behaviour } from './feeds/signed-receiver.ts';
import { MINIO_BUCKET, MINIO_KEYS, MinioServer } from './minio-server.ts';
import { missing } from './tool.ts';

const NATS_TOKEN = 'token-of-the-bus';
const QUERY_TOKEN = 'token-in-the-query';
const LAKE = `s3://${MINIO_BUCKET}/lake`;
/** Changes between two steps. */
const SOME = 60;
const skip = missing('nats-server') || missing('minio');

test('Rule feeds-skip-nothing: real sinks get every change while nodes and sinks fail', { skip }, async (suite) => {
  const [steady, flaky] = [await SignedReceiver.create('steady'), await SignedReceiver.create('flaky')];
  afterwards(suite, () => Promise.all([steady.kill(), flaky.kill()]));
  const [nats, minio] = await Promise.all([NatsServer.start(suite, { token: NATS_TOKEN }), MinioServer.start(suite)]);
  await Promise.all([steady.listen(), flaky.listen(), nats.addStream('orders', ['orders'])]);
  // It is made before the nodes, so it is removed after they have ended.
  const backup = temporaryDirectory(suite);
  const cluster = await FeedingCluster.start(suite, [steady.url, flaky.url, nats.url, LAKE, minio.endpoint]);

  const store = { endpoint: minio.endpoint, ...MINIO_KEYS };
  const sinks = {
    steady: { type: 'webhook', url: steady.url, secret: steady.secret },
    flaky: { type: 'webhook', url: `${flaky.url}?token=${QUERY_TOKEN}`, secret: flaky.secret },
    bus: { type: 'nats', url: nats.url, subject: 'orders', token: NATS_TOKEN },
    lake: { type: 'files', address: LAKE, ...store },
  };
  for (const [name, sink] of Object.entries(sinks)) {
    // Small files are written when they are full, without a wait of seconds.
    await cluster.store(`/api/v1/feeds/${name}`, { prefix: PREFIX, sink, maxBytes: 16_384 });
  }
  await cluster.store('/api/v1/backup', { address: backup });
  await until('the backup has begun', () => filesIn(backup).some((file) => file.endsWith('whole.json')));
  const ledger = new Ledger(cluster.endpoints);
  afterwards(suite, () => ledger.close());

  const backedUp = (): Promise<Batch[]> => batchesOfFiles(openTarget(backup, {}, {}), PREFIX);
  /** Waits until these feeds have gone past what is written next. */
  const goOn = async (...names: (keyof typeof sinks)[]): Promise<number> => {
    const revision = await ledger.more(SOME);
    for (const name of names)
      await until(`${name} goes on`, async () => (await cluster.status(name)).revision >= revision);
    return revision;
  };
  const fail = async (name: keyof typeof sinks): Promise<void> => {
    await until(`${name} retries`, async () => (await cluster.status(name)).state === 'retrying');
  };
  const receiveWith = async (behaviour: Behaviour, requests: number): Promise<void> => {
    const before = flaky.requestLog.length;
    flaky.behaviour = behaviour;
    await until(`the receiver is asked while ${behaviour}`, () => flaky.requestLog.length >= before + requests);
  };

  await suite.test('a sink that is slow, hangs, answers 429 or drops the connection delays no other', async () => {
    await receiveWith('slow', 2);
    await receiveWith('hangs', 1);
    const revision = await goOn('steady', 'bus', 'lake');
    await until('the backup goes on', async () => reachOf(await backedUp()) >= revision);
    assert.ok(flaky.reach < revision);
    flaky.behaviour = 'busy';
    flaky.dropConnections();
    await until('the status names the 429', async () => /429/.test((await cluster.status('flaky')).error ?? ''));
    await cluster.inspect();
    // A resume ends the pause before the next attempt, which has grown by now.
    await Promise.all([receiveWith('cuts', 1), cluster.resume('flaky')]);
    flaky.behaviour = 'healthy';
    await goOn('flaky');
  });

  await suite.test('sinks that are killed get everything when they are back', async () => {
    await Promise.all([flaky.kill(), nats.kill(), minio.kill()]);
    await goOn('steady');
    await Promise.all([fail('flaky'), fail('bus')]);
    await Promise.all([nats.restart(), minio.restart()]);
    await cluster.inspect();
    await Promise.all([cluster.resume('bus'), cluster.resume('lake')]);
    await goOn('steady', 'bus', 'lake');
  });

  await suite.test('the feeds go on when their node is killed, and when another one is', async () => {
    const owner = await cluster.owner();
    await cluster.kill(owner);
    await goOn('steady', 'bus', 'lake');
    await cluster.startNode(owner);
    await goOn('steady');
    const next = await cluster.owner();
    const other = NODES.find((name) => name !== owner && name !== next)!;
    await cluster.kill(other);
    await goOn('steady', 'bus');
    await cluster.startNode(other);
  });

  await suite.test('a sink that was down for longer than the history window gets everything', async () => {
    const { revision: checkpoint } = await cluster.status('flaky');
    // The window, the backup and the other feeds must have let go, so that only this feed's hold is left.
    await until('compactions have dropped all history up to the checkpoint', async () => {
      await cluster.compact();
      return await cluster.hasDropped(checkpoint - 1);
    });
    await fail('flaky');
    await flaky.listen();
    await cluster.resume('flaky');
    await goOn('steady', 'flaky', 'bus', 'lake');
  });

  await suite.test('every sink and the backup have what was written, in order, with transactions whole', async () => {
    await ledger.stop();
    const readers = {
      steady: () => Promise.resolve(steady.reach > 0 ? steady.batches : []),
      flaky: () => Promise.resolve(flaky.reach > 0 ? flaky.batches : []),
      bus: async () => (await nats.messages('orders')).map(({ body }) => batchOfMessage(JSON.parse(body), 'bus')),
      lake: () => batchesOfFiles(openTarget(LAKE, store, {}), ''),
    };
    for (const [name, read] of Object.entries(readers)) {
      await until(`${name} has the last change`, async () => (await cluster.status(name)).revision >= ledger.newest);
      ledger.assertSame(name, firstArrivals(await read()));
    }
    await until('the backup has the last change', async () => reachOf(await backedUp()) >= ledger.newest);
    ledger.assertSame('backup', firstArrivals(await backedUp()));
  });

  await suite.test('no log, status, metric or backup has a secret', async () => {
    await cluster.inspect();
    await Promise.all(NODES.map((name) => cluster.kill(name)));
    const files = [...filesIn(backup), ...cluster.auditLogs].map((file) => {
      const bytes = readFileSync(file);
      return (file.endsWith('.gz') ? gunzipSync(bytes) : bytes).toString();
    });
    const texts = [...cluster.shown, ...files];
    const keys = [steady, flaky].map(({ secret }) => secret.slice('whsec_'.length));
    for (const secret of [...keys, NATS_TOKEN, QUERY_TOKEN, MINIO_KEYS.secretAccessKey, REFUSAL]) {
      const found = texts.find((text) => text.includes(secret) || text.includes(encodeURIComponent(secret)));
      assert.equal(found, undefined, `expected ${secret} nowhere`);
    }
    for (const shown of [flaky.url, 'cairn_feed_lag_seconds', 'the feed failed to deliver']) {
      assert.ok(
        texts.some((text) => text.includes(shown)),
        `expected ${shown} among the texts that were searched`,
      );
    }
  });
});

/** Without those that are being written. */
function filesIn(folder: string): string[] {
  const all = (readdirSync(folder, { recursive: true }) as string[]).map((name) => join(folder, name));
  return all.filter(
    (file) => /\.(?:json|gz)$/.test(file) && statSync(file, { throwIfNoEntry: false })?.isFile() === true,
  );
}
