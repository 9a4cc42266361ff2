import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { localPort } from '../../bench/runner/loopback.ts';
import { claim, markerAtHead } from '../../src/streams/backup/ownership.ts';
import { changesName } from '../../src/streams/backup/format/names.ts';
import { revisionAtMs } from '../../src/base/times.ts';
import { CAIRN } from '../cli/built-command.ts';
import '../platform/backup/no-aws.ts';
import { MemoryBackup } from '../streams/backup/backup-fixture.ts';
import { keyIdText } from '../../src/base/key-id.ts';
import { keyLine } from '../../src/encoding/codec/encryption-keys.ts';
import { claimFolder, FileSender } from '../../src/streams/feeds/sinks/file-sender.ts';
import { openTarget } from '../../src/platform/backup/open-target.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { NodeSinks } from '../../src/platform/sinks/node-sinks.ts';
import { runCli } from '../cli/run-cli.ts';
import { testKey } from '../encoding/codec/test-keys.ts';
import { afterwards, temporaryDirectory, until } from '../integration/data-directory.ts';
import { startServer } from '../integration/server-process.ts';
import { placeBehaviours } from '../platform/backup/target-conformance.ts';
import { MINIO_BUCKET as BUCKET, MINIO_KEYS as KEYS, MINIO_KMS_KEY, MinioServer } from './minio-server.ts';
import { missing } from './tool.ts';

const skip = missing('minio');

type Variables = Record<string, string>;

interface Ended {
  readonly code: unknown;
  readonly out: string;
  readonly err: string;
}

/** In a process of its own, as users run it. */
function cairn(variables: Variables, ...args: string[]): Promise<Ended> {
  return new Promise((resolve) => {
    execFile(process.execPath, [CAIRN, ...args], { env: { ...process.env, ...variables } }, (error, out, err) =>
      resolve({ code: error?.code ?? 0, out, err }),
    );
  });
}

function storeAt(endpoint: string): Variables {
  return {
    AWS_ENDPOINT_URL: endpoint,
    AWS_ACCESS_KEY_ID: KEYS.accessKeyId,
    AWS_SECRET_ACCESS_KEY: KEYS.secretAccessKey,
  };
}

async function startNode(t: TestContext, store: Variables, flags: readonly string[] = []): Promise<Variables> {
  const node = await startServer(temporaryDirectory(t), flags, store);
  afterwards(t, () => node.stop('SIGKILL'));
  return {
    ...store,
    CAIRN_ENDPOINTS: `127.0.0.1:${node.clientPort}`,
    CAIRN_HTTP: `127.0.0.1:${node.httpPort}`,
    CAIRN_MANAGEMENT: `127.0.0.1:${node.managementPort}`,
  };
}

test('backups in MinIO', { skip }, async (suite) => {
  const minio = await MinioServer.start(suite);
  const store = storeAt(minio.endpoint);

  await suite.test('MinIO does what every place must do', async (t) => {
    for (const [behaviour, check] of placeBehaviours()) {
      const address = `s3://${BUCKET}/${randomUUID()}`;
      await t.test(behaviour, () => check(openTarget(address, {}, store), openTarget(address, {}, store)));
    }
  });

  await suite.test('a backup in MinIO is restored into a new node', async (t) => {
    // MinIO would compress a list with such long names.
    const place = `s3://${BUCKET}/a b+c%20=é/${'long'.repeat(50)}`;
    const done = async (variables: Variables, ...args: string[]): Promise<string> => {
      const { code, out, err } = await cairn(variables, ...args);
      assert.equal(code, 0, err);
      return out;
    };
    const old = await startNode(t, store);
    await done(old, 'put', 'in-base', '1');
    const without = await cairn(old, 'backup', 'status');
    assert.deepEqual([without.code, without.out], [1, 'there is no backup; `cairn backup start` begins one\n']);
    await done(old, 'backup', 'start', place);
    // `backup verify` starts a node, so it is too costly to poll with.
    const reaches = async (timeMs: number): Promise<void> => {
      await until('the backup has copied enough', async () => {
        const status = await (await fetch(`http://${old['CAIRN_MANAGEMENT']}/api/v1/backup`)).text();
        return Date.parse(/"restorableUntil":"(.*?)"/.exec(status)?.[1] ?? '') > timeMs;
      });
    };
    await reaches(0);
    await until('the base is whole', async () => (await cairn(store, 'backup', 'verify', place)).code === 0);
    const beforePutMs = Date.now();
    await done(old, 'put', 'in-changes', '2');
    await reaches(beforePutMs);
    await until('the change is copied', async () =>
      (await done(store, 'backup', 'verify', place)).includes('"count":2'),
    );
    assert.match(await done(old, 'backup', 'status', '-o', 'json'), /"node":"[^"]+","state":"following"/);
    const fresh = await startNode(t, store);
    assert.match(await done(fresh, 'restore', place, '--to', 'newest'), /"written":2,/);
    assert.match(await done(fresh, 'get', 'in-base'), /"value":1,/);
    assert.match(await done(fresh, 'get', 'in-changes'), /"value":2,/);
  });

  await suite.test('an encrypted backup in MinIO has no plain file, and is restored with its key', async (t) => {
    const [place, id, keys] = [
      `s3://${BUCKET}/encrypted`,
      keyIdText(testKey(1).id),
      path.join(temporaryDirectory(t), 'keys'),
    ];
    writeFileSync(keys, keyLine(testKey(1)), { mode: 0o600 });
    const node = await startNode(t, store, ['--partitions', '4', '--encryption-key-file', keys]);
    const ports = { CAIRN_ENDPOINTS: '--endpoints', CAIRN_MANAGEMENT: '--management' };
    const at = (name: keyof typeof ports): string[] => [ports[name], node[name]!];
    const [client, management] = [at('CAIRN_ENDPOINTS'), at('CAIRN_MANAGEMENT')];
    const done = async (...words: string[]): Promise<string> => {
      const { code, out, err } = await runCli(words, '', node);
      assert.equal(code, 0, err);
      return out;
    };
    await done('put', 'a', '1', ...client);
    const refused = await runCli(['backup', 'start', place, ...management], '', node);
    assert.match(refused.err, new RegExp(`is encrypted, .* --key ${id} encrypts it`));
    await done('backup', 'start', place, '--key', id, ...management);
    const isComplete = new RegExp(`everything up to .*\nencrypted with key ${id}\n`, 's');
    await until('a full backup', async () => isComplete.test(await done('backup', 'status', ...management)));
    const target = openTarget(place, {}, store);
    const plain: string[] = [];
    for (const { name } of await target.list(''))
      if (markerAtHead((await target.read(name))!) === null) plain.push(name);
    assert.deepEqual(plain, ['cairn-backup.json', 'lease.json']);

    await done('backup', 'stop', ...management);
    const [, revision] = /"revision":(\d+)/.exec(
      await done('backup', 'list', place, '--key-file', keys, '-o', 'json'),
    )!;
    await done('put', 'a', '2', ...client);
    await done('restore', place, '--to', revision!, '--prefix', 'a', '--key-file', keys, ...client);
    assert.match(await done('get', 'a', ...client), /"value":1,/);
    assert.match(await done('backup', 'decrypt', place, temporaryDirectory(t), '--key-file', keys), /"damaged":0/);
  });

  await suite.test(
    "a feed writes its files to MinIO, and neither into a backup's prefix nor a backup into its own",
    async () => {
      const endpoint = store['AWS_ENDPOINT_URL']!;
      const sinks = new NodeSinks({ allow: [`s3://${BUCKET}/lake`, endpoint], dataDir: '', clock: new NodeClock() });
      const owner = { clusterId: 'c1', feed: 'orders' };
      const at = (prefix: string) =>
        ({ type: 'files', address: `s3://${BUCKET}/lake/${prefix}`, endpoint, ...KEYS }) as const;
      const target = (prefix: string) => openTarget(at(prefix).address, {}, store);
      await claimFolder(sinks, at('a b+é'), owner);
      await new FileSender(sinks, at('a b+é'), owner, { prefix: '', filter: null }).send(
        Buffer.from('{"delete":"a","revision":2}\n'),
        1,
        2,
        [2],
      );
      const file = await target('a b+é').read('changes/0000000000000001-0000000000000002.ndjson.gz');
      assert.equal(gunzipSync(file!).toString(), '{"delete":"a","revision":2}\n');

      await assert.rejects(claim(target('a b+é'), { clusterId: 'c1', id: 'b' }), { code: 'backup_refused' });
      await claim(target('backup'), { clusterId: 'c1', id: 'b' });
      for (const [spec, message] of [
        [at('backup'), /has a backup/],
        [at('backup/changes'), /has a backup/],
        [{ ...at('b'), secretAccessKey: 'another secret' }, /does not match the access key id \(status 403\)$/],
      ] as const) {
        await assert.rejects(claimFolder(sinks, spec, owner), { code: 'feed_refused', message });
      }
    },
  );

  await suite.test(
    'a policy that demands server-side encryption is met by the options that its error names',
    async (t) => {
      const flags = ['--partitions', '1', '--feed-allow', `s3://${BUCKET}`];
      const node = await startNode(t, { ...store, ...(await minio.credentialsDemandingSse()) }, flags);
      const manage = (...words: string[]): Promise<Ended> =>
        runCli([...words, '--management', node['CAIRN_MANAGEMENT']!]);
      const done = async (...words: string[]): Promise<string> => {
        const { code, out, err } = await manage(...words);
        assert.equal(code, 0, err);
        return out;
      };
      const backup = ['backup', 'start', `s3://${BUCKET}/sse-backup`];
      const feed = ['feed', 'create', 'lake', '--prefix', 'a', '--to', `s3://${BUCKET}/sse-feed`];
      for (const command of [backup, feed]) {
        const errorWith = async (...options: string[]): Promise<string> => (await manage(...command, ...options)).err;
        assert.match(await errorWith(), /if the bucket demands server-side encryption, give --s3-sse AES256/);
        assert.match(await errorWith('--s3-sse-kms-key-id', 'unknown'), /allows .* aws:kms with key unknown/);
        assert.match(await errorWith('--s3-sse-kms-key-id', 'a b'), /sseKmsKeyId: expected/);
        assert.match(
          await errorWith('--s3-sse', 'AES256', '--s3-sse-kms-key-id', 'a'),
          /sse: a KMS key requires aws:kms/,
        );
        await done(...command, '--s3-sse-kms-key-id', MINIO_KMS_KEY);
      }
      await done('feed', 'update', 'lake', '--s3-sse', 'AES256');
      await until('a full backup', async () => /everything up to/.test(await done('backup', 'status')));
      assert.match(await done('backup', 'status'), /server-side encryption: aws:kms with key cairn-key/);
      await runCli(['put', 'a', '1', '--endpoints', node['CAIRN_ENDPOINTS']!]);
      const bucket = openTarget(`s3://${BUCKET}`, {}, store);
      for (const [folder, algorithm] of Object.entries({
        'sse-backup/base/': 'aws:kms',
        'sse-feed/changes/': 'AES256',
      })) {
        await until(`${folder} has a file`, async () => (await bucket.list(folder)).length > 0);
        for (const { name } of await bucket.list(folder)) assert.equal(await minio.encryptionOf(name), algorithm, name);
      }
      assert.equal((await runCli(['backup', 'list', backup[2]!], '', store)).code, 0);
    },
  );

  await suite.test('prune erases the versions of outdated files and of no others, or it fails', async () => {
    await minio.request('PUT', 'versioned');
    const enabled = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>';
    await minio.request('PUT', 'versioned?versioning', enabled);
    const [old, kept, newest] = [10, 5, 0].map((days) => revisionAtMs(Date.now() - days * 86_400_000)) as [
      number,
      number,
      number,
    ];
    const { files } = new MemoryBackup().base(old, []).changes(old, kept).base(kept, []).changes(kept, newest);
    const target = openTarget('s3://versioned/p', {}, store);
    for (const [name, bytes] of files) await target.write(name, bytes);
    // The versions of this file fill more than one page of a listing.
    for (let i = 0; i < 1001; i++) await target.write(changesName(old, kept), Buffer.from('old'));
    const [pruned, mistaken] = [changesName(old, kept), changesName(newest, newest + 1)];
    await target.write(mistaken, Buffer.from('retained'));
    for (const name of [pruned, mistaken]) await target.remove(name);
    const prune = (variables: Variables, ...more: string[]): Promise<Ended> =>
      cairn({ ...store, ...variables }, 'backup', 'prune', target.address, '--keep', '1d', ...more);
    const versioned = async (): Promise<string[]> => {
      const listing = await minio.request('GET', 'versioned?versions');
      return [...new Set(Array.from(listing.matchAll(/<Key>p\/([^<]*)/g), ([, name]) => name!))].sort();
    };

    assert.match((await prune({}, '--dry-run')).out, /"files":3,/);
    const denied = await prune(await minio.credentialsDenying('s3:DeleteObjectVersion'));
    assert.equal(denied.code, 1, denied.out);
    assert.match(denied.err, /access is denied.* remain as older versions/);
    assert.ok((await versioned()).includes(pruned));
    assert.match((await prune({})).out, /"files":3,/);
    const live = (await target.list('')).map(({ name }) => name);
    assert.equal(live.length, 4);
    assert.deepEqual(await versioned(), [...live, mistaken].sort());
  });

  await suite.test('a wrong secret is an error that does not ask for another try', async () => {
    const wrong = { ...store, AWS_SECRET_ACCESS_KEY: 'another secret' };
    const { code, err } = await cairn(wrong, 'backup', 'list', `s3://${BUCKET}`);
    assert.match(err, /the secret access key does not match the access key id/);
    assert.equal(code, 1);
  });
});

test('a command says that the store is away, and ends with the code for that', async () => {
  const { code, err } = await cairn(
    storeAt(`http://127.0.0.1:${await localPort()}`),
    'backup',
    'list',
    's3://backups/a',
  );
  assert.match(err, /the request to 127\.0\.0\.1:\d+ failed: .*ECONNREFUSED/);
  assert.equal(code, 6);
});
