import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import type { EncryptionStatus } from '../../src/base/encryption-status.ts';
import { runCli } from '../cli/run-cli.ts';
import { BUCKET, CREDENTIALS, REGION, S3Server } from '../platform/backup/s3-server.ts';
import { Cluster, NODES } from './cluster-processes.ts';
import { afterwards, inParallel, listing, temporaryDirectory, until, valueOf } from './data-directory.ts';
import { member } from './http-call.ts';
import { failingServer } from './server-process.ts';

/** LZ4 leaves the first one in each block as it is. */
const MARKS = { key: 'QzXwJyKv', value: 'HgFbDcMn', user: 'tpslrauo', secret: CREDENTIALS.secretAccessKey };
const PASSWORD = 'a long password\n';
/** They fill the memtable once, so each node has tables and a log. */
const KEY_COUNT = 150;
const VALUE_BYTES = 10_000;
const PARTITIONS = 2;

const keyOf = (i: number): string => `${MARKS.key}:${i}`;
const valueAt = (i: number): string => `${MARKS.value}${valueOf(keyOf(i), 0, i < KEY_COUNT ? VALUE_BYTES : 0)}`;

/** The names of the marks that any of the files has, also inside gzip. */
function marksIn(files: readonly Buffer[]): string[] {
  const texts = files.map((bytes) => (bytes[0] === 0x1f && bytes[1] === 0x8b ? unzipped(bytes) : bytes));
  return Object.entries(MARKS).flatMap(([name, mark]) => (texts.some((text) => text.includes(mark)) ? [name] : []));
}

/** A checksum may begin like gzip. */
function unzipped(bytes: Buffer): Buffer {
  try {
    return gunzipSync(bytes);
  } catch {
    return bytes;
  }
}

async function newKey(): Promise<string> {
  return (await runCli(['key', 'new'])).out;
}

function filesBelow(directory: string): Buffer[] {
  const entries = readdirSync(directory, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => readFileSync(join(parentPath, name)));
}

test('a serving cluster is encrypted node by node, and its disks and its backup then tell nothing', async (t) => {
  const folder = temporaryDirectory(t);
  const store = await S3Server.start();
  afterwards(t, () => store.close());
  const cluster = await Cluster.start(folder, { partitions: PARTITIONS });
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();

  const shell = {
    HOME: folder,
    AWS_ENDPOINT_URL: store.endpoint,
    AWS_REGION: REGION,
    AWS_ACCESS_KEY_ID: CREDENTIALS.accessKeyId,
    AWS_SECRET_ACCESS_KEY: CREDENTIALS.secretAccessKey,
    CAIRN_TOKEN: '',
  };
  const cairn = async (at: Cluster, words: readonly string[], input = ''): Promise<string> => {
    const { host, clientPort, httpPort, managementPort } = at.servers.get('n1')!;
    const [management, http] = [`--management=${host}:${managementPort}`, `--http=${host}:${httpPort}`];
    const all = [management, http, `--endpoints=${host}:${clientPort}`];
    const addresses = words[0] === 'restore' ? all : [words[0] === 'auth' ? http : management];
    const { code, out, err } = await runCli([...words, ...addresses], input, shell);
    assert.equal(code, 0, `${words.join(' ')}: ${err}`);
    return out;
  };
  const logIn = async (at: Cluster): Promise<void> => {
    shell.CAIRN_TOKEN = '';
    await cairn(at, ['init', '--data-dir', at.directory('n1')], PASSWORD);
    shell.CAIRN_TOKEN = (await cairn(at, ['auth', 'login', '--user', 'admin'], PASSWORD)).trim();
  };
  const secretFile = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text, { mode: 0o600 });
    return join(folder, name);
  };
  const manage = async (path: string): Promise<string> => {
    const { host, managementPort } = cluster.servers.get('n1')!;
    const headers = { authorization: `Bearer ${shell.CAIRN_TOKEN}`, connection: 'close' };
    return (await fetch(`http://${host}:${managementPort}/api/v1/${path}`, { headers })).text();
  };
  const backUp = async (prefix: string, ...flags: string[]): Promise<Buffer[]> => {
    const startedMs = Date.now();
    const keys = ['--access-key-id', CREDENTIALS.accessKeyId, '--secret-key-file', secretFile('s3', MARKS.secret)];
    await cairn(cluster, ['backup', 'start', `s3://${BUCKET}/${prefix}`, ...keys, ...flags]);
    const files = (): [string, { body: Buffer }][] => [...store.objects].filter(([name]) => name.startsWith(prefix));
    await until('the backup has all keys and users', async () => {
      const status = await manage('backup');
      const hasUsers = files().some(([name]) => name.includes('/settings/'));
      return hasUsers && Date.parse(String(member(status, 'restorableUntil'))) > startedMs;
    });
    await cairn(cluster, ['backup', 'stop']);
    return files().map(([, { body }]) => body);
  };
  let written = 0;
  const write = async (name: string): Promise<void> => {
    const i = written++;
    const put = () => cluster.call(name, 'PUT', `/api/v1/kv/${keyOf(i)}`, JSON.stringify({ value: valueAt(i) }));
    await until(`${name} takes a write`, async () => (await put()).status === 200);
  };

  await inParallel(KEY_COUNT, 8, () => write('n1'));
  await logIn(cluster);
  await cairn(cluster, ['user', 'set', MARKS.user, '--roles', '']);
  assert.deepEqual(marksIn(await backUp('plain')), ['key', 'value', 'user']);
  const keyFile = secretFile('keys', await newKey());
  for (const name of NODES) {
    await cluster.stopNode(name, name === 'n2' ? 'SIGKILL' : 'SIGTERM');
    await write([...cluster.servers.keys()][0]!);
    assert.deepEqual(marksIn(filesBelow(cluster.directory(name))), Object.keys(MARKS), name);
    await cluster.startNode(name, { CAIRN_ENCRYPTION_KEY_FILE: keyFile });
    for (const other of NODES) await write(other);
  }

  let statuses: (EncryptionStatus | undefined)[] = [];
  await until('no node has a byte left to rewrite', async () => {
    const nodes = (member(await manage('cluster'), 'nodes') ?? []) as { encryption?: EncryptionStatus }[];
    statuses = nodes.map(({ encryption }) => encryption);
    return statuses.filter((status) => status?.bytesLeft === 0).length === NODES.length;
  });
  const { key } = statuses[0]!;
  for (const status of statuses) assert.deepEqual(status, { key, neededKeys: [key], bytesLeft: 0 });
  assert.deepEqual(marksIn(await backUp('encrypted', '--key', key)), []);
  for (const name of NODES) await cluster.stopNode(name, 'SIGKILL');
  for (const name of NODES) assert.deepEqual(marksIn(filesBelow(cluster.directory(name))), [], name);

  await t.test('a start with a wrong key prints one line and changes no file', async () => {
    const directory = cluster.directory('n1');
    const before = listing(directory);
    const flags = ['--data-dir', directory, '--host', cluster.host, ...cluster.flags('n1')];
    const { code, output } = await failingServer([
      ...flags,
      '--encryption-key-file',
      secretFile('wrong', await newKey()),
    ]);
    assert.equal(code, 1);
    assert.match(output, new RegExp(`^.*expected key ${key}, found key [0-9a-f]{8}.*\n$`));
    assert.deepEqual(listing(directory), before);
  });

  await t.test('the backup is restored into a new cluster', async () => {
    const fresh = await Cluster.start(join(folder, 'fresh'), { members: ['n1'], partitions: PARTITIONS });
    afterwards(t, () => fresh.stopAll());
    await until('the new cluster serves', async () => (await fresh.read('n1', '/api/v1/kv/none')).status === 404);
    await logIn(fresh);
    const flags = ['--to', 'newest', '--with-users', '--key-file', keyFile];
    await cairn(fresh, ['restore', `s3://${BUCKET}/encrypted`, ...flags]);
    const { host, httpPort } = fresh.servers.get('n1')!;
    const headers = { authorization: `Bearer ${shell.CAIRN_TOKEN}` };
    for (let i = 0; i < written; i++) {
      const answer = await fetch(`http://${host}:${httpPort}/api/v1/kv/${keyOf(i)}`, { headers });
      assert.equal(member(await answer.text(), 'value'), valueAt(i));
    }
    assert.match(await cairn(fresh, ['user', 'list']), new RegExp(MARKS.user));
  });
});
