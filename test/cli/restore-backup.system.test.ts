import assert from 'node:assert/strict';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import '../platform/backup/no-aws.ts';
import { startFixture } from '../server/api/http/http-fixture.ts';
import { peopledAccess } from '../database/access/memory-access.ts';
import { startServer } from '../server/api/binary/harness.ts';
import { deletion, folderOf, MemoryBackup, put } from '../streams/backup/backup-fixture.ts';
import { NEVER } from '../../src/database/commands/command.ts';
import { hashKey } from '../../src/database/commands/key.ts';
import type { MemoryService } from '../database/service/memory-service.ts';
import { runCli, type Ran } from './run-cli.ts';

interface Node {
  readonly service: MemoryService;
  readonly cairn: (commandLine: readonly string[], input?: string) => Promise<Ran>;
}

async function node(t: TestContext): Promise<Node> {
  const { server, service } = await startServer(t);
  return { service, cairn: (words, input) => runCli([...words, '--endpoints', `127.0.0.1:${server.port}`], input) };
}

function backup(): MemoryBackup {
  return new MemoryBackup()
    .base(10, [put('log:1', '1', 5), put('user:1', '{"n": 12345678901234567890}', 6)], [put('user:2', '2', 7)])
    .changes(10, 20, put('user:3', '3', 11), deletion('user:2', 12), put('user:4', '4', 15));
}

async function keysOf({ cairn }: Node): Promise<Record<string, string>> {
  const lines = (await cairn(['range'])).out.split('\n').filter((line) => line !== '');
  return Object.fromEntries(
    lines.map((line) => /^\{"key":"([^"]*)","value":(.*),"revision":\d+\}$/.exec(line)!.slice(1)),
  );
}

function counts({ out }: Ran): object {
  const { revision, ...rest } = JSON.parse(out) as Record<string, unknown>;
  assert.ok(Number(revision) > 0);
  return rest;
}

test('a backup is restored into an empty cluster as it was at any revision', async (t) => {
  const place = folderOf(t, backup());
  const all = { 'log:1': '1', 'user:1': '{"n": 12345678901234567890}' };
  for (const [to, expected] of [
    ['10', { ...all, 'user:2': '2' }],
    ['11', { ...all, 'user:2': '2', 'user:3': '3' }],
    ['newest', { ...all, 'user:3': '3', 'user:4': '4' }],
  ] as const) {
    const target = await node(t);
    const ran = await target.cairn(['restore', place, '--to', to]);
    assert.equal(ran.code, 0, ran.err);
    assert.deepEqual(await keysOf(target), expected);
    assert.deepEqual(counts(ran), {
      written: Object.keys(expected).length,
      deleted: 0,
      same: 0,
      changed: 0,
      failed: 0,
    });
  }
});

test('a prefix is restored in a cluster that has keys: what differs is written, what is new is deleted', async (t) => {
  const place = folderOf(t, backup());
  const target = await node(t);
  const before = { 'log:2': '9', 'user:1': '{"n": 12345678901234567890}', 'user:3': '8', 'user:5': '5' };
  const lines = Object.entries(before).map(([key, value]) => `{"key":"${key}","value":${value}}\n`);
  await target.cairn(['batch'], lines.join(''));
  const dry = await target.cairn(['restore', place, '--to', 'newest', '--prefix', 'user:', '--dry-run']);
  assert.deepEqual(counts(dry), { dryRun: true, written: 2, deleted: 1, same: 1, changed: 0, failed: 0 });
  assert.match(dry.err, /would write 2 keys: user:3, user:4\nwould delete 1 key: user:5\n/);
  assert.deepEqual(await keysOf(target), before);
  const ran = await target.cairn(['restore', place, '--to', 'newest', '--prefix', 'user:']);
  assert.deepEqual([ran.code, counts(ran)], [0, { written: 2, deleted: 1, same: 1, changed: 0, failed: 0 }], ran.err);
  const expected = { 'log:2': '9', 'user:1': '{"n": 12345678901234567890}', 'user:3': '3', 'user:4': '4' };
  assert.deepEqual(await keysOf(target), expected);
  const again = await target.cairn(['restore', place, '--to', 'newest', '--prefix', 'user:']);
  assert.deepEqual(counts(again), { written: 0, deleted: 0, same: 3, changed: 0, failed: 0 });
});

test('who may read and write a prefix may restore it', async (t) => {
  const place = folderOf(t, backup());
  const access = peopledAccess();
  access.apply({ what: 'role', role: { name: 'clerk', allow: [{ prefix: 'user:', rights: ['read', 'write'] }] } });
  const { server } = await startServer(t, {}, undefined, { access: access.known });
  const endpoints = ['--endpoints', `127.0.0.1:${server.port}`];
  const restore = (prefix: string): Promise<Ran> =>
    runCli(['restore', place, '--to', 'newest', '--prefix', prefix, ...endpoints], '', {
      CAIRN_TOKEN: access.tokenOf('ann'),
    });
  const ran = await restore('user:');
  assert.deepEqual([ran.code, counts(ran)], [0, { written: 3, deleted: 0, same: 0, changed: 0, failed: 0 }], ran.err);
  assert.equal((await restore('log:')).code, 5);
});

test('a restore that would change a key that its user may not write changes none', async (t) => {
  const place = folderOf(t, backup());
  const access = peopledAccess();
  const mayWrite = (prefix: string): void => {
    const allow = [{ prefix: '', rights: ['read'] } as const, { prefix, rights: ['write'] } as const];
    access.apply({ what: 'role', role: { name: 'clerk', allow } });
  };
  const { server } = await startServer(t, {}, undefined, { access: access.known });
  const cairn = (...words: string[]): Promise<Ran> =>
    runCli([...words, '--endpoints', `127.0.0.1:${server.port}`], '', { CAIRN_TOKEN: access.tokenOf('ann') });
  mayWrite('log:');
  const refused = await cairn('restore', place, '--to', 'newest');
  assert.equal(refused.code, 5);
  assert.match(refused.err, /is not allowed to write the key "user:1".*Nothing was written/);
  assert.equal((await cairn('range')).out, '');
  await cairn('put', 'log:1', '1');
  mayWrite('user:');
  const ran = await cairn('restore', place, '--to', 'newest', '--all');
  assert.deepEqual([ran.code, counts(ran)], [0, { written: 3, deleted: 0, same: 1, changed: 0, failed: 0 }], ran.err);
});

test('in the cluster of the backup, keys that still have the revision of then are not even read', async (t) => {
  const target = await node(t);
  const { revision } = JSON.parse((await target.cairn(['put', 'a', '1'])).out) as { revision: number };
  const base = new MemoryBackup().base(revision, [put('a', '"another text"', revision)]);
  const restore = async (): Promise<object> =>
    counts(await target.cairn(['restore', folderOf(t, base), '--to', 'newest', '--all', '--dry-run']));
  const none = { dryRun: true, deleted: 0, changed: 0, failed: 0 };
  assert.deepEqual(await restore(), { ...none, written: 1, same: 0 });
  await base.write('cairn-backup.json', Buffer.from('{"version":1,"clusterId":"memory-cluster","id":"b1"}'));
  assert.deepEqual(await restore(), { ...none, written: 0, same: 1 });
});

test('everything in a cluster that has keys is restored only with --all', async (t) => {
  const place = folderOf(t, backup());
  const target = await node(t);
  await target.cairn(['put', 'new', '1']);
  const refused = await target.cairn(['restore', place, '--to', '10']);
  assert.deepEqual([refused.code, refused.out], [2, '']);
  assert.match(refused.err, /the cluster is not empty; pass --prefix, or --all/);
  const ran = await target.cairn(['restore', place, '--to', '10', '--all']);
  assert.deepEqual(counts(ran), { written: 3, deleted: 1, same: 0, changed: 0, failed: 0 });
  assert.deepEqual(Object.keys(await keysOf(target)), ['log:1', 'user:1', 'user:2']);
});

test('what others write during a restore stays, is named, and gives exit code 4', async (t) => {
  const place = folderOf(t, backup());
  const target = await node(t);
  await target.cairn(['batch'], '{"key":"user:1","value":0}\n{"key":"user:5","value":0}\n');
  const { service } = target;
  const write = service.write.bind(service);
  service.write = (command, done) => {
    // Somebody is a little faster with the same key.
    if (command.kind === 'put' && Buffer.from(command.key.bytes).toString() === 'user:1') {
      const { kind, key, contentType, expiry } = command;
      write({ kind, key, contentType, expiry, value: Buffer.from('"theirs"'), condition: null }, () => undefined);
    }
    write(command, done);
  };
  const ran = await target.cairn(['restore', place, '--to', 'newest', '--prefix', 'user:']);
  assert.deepEqual([ran.code, counts(ran)], [4, { written: 2, deleted: 1, same: 0, changed: 1, failed: 0 }], ran.err);
  assert.match(ran.err, /skipped, because other clients changed them: 1 key: user:1\n/);
  assert.equal((await keysOf(target))['user:1'], '"theirs"');
});

test('what clients write during a restore with --all stays, also in a cluster that was emptied before', async (t) => {
  const target = await node(t);
  await target.cairn(['put', 'user:4', '1']);
  await target.cairn(['del', '--all', '--yes']);
  const dry = await target.cairn(['restore', folderOf(t, backup()), '--to', 'newest', '--dry-run']);
  assert.deepEqual(counts(dry), { dryRun: true, written: 4, deleted: 0, same: 0, changed: 0, failed: 0 });
  const { service } = target;
  const write = service.write.bind(service);
  service.write = (command, done) => {
    service.write = write;
    const key = hashKey(Buffer.from('user:4'), service.partitionCount);
    const theirs = { kind: 'put', key, contentType: 'application/json', value: Buffer.from('"theirs"') } as const;
    write({ ...theirs, expiry: NEVER, condition: null }, () => write(command, done));
  };
  const ran = await target.cairn(['restore', folderOf(t, backup()), '--to', 'newest', '--all']);
  assert.deepEqual([ran.code, counts(ran)], [4, { written: 3, deleted: 0, same: 0, changed: 1, failed: 0 }], ran.err);
  assert.equal((await keysOf(target))['user:4'], '"theirs"');
});

test('a key that somebody deletes during a restore stays deleted', async (t) => {
  const target = await node(t);
  await target.cairn(['batch'], '{"key":"user:1","value":0}\n{"key":"user:3","value":0}\n{"delete":"user:3"}\n');
  const { service } = target;
  const openScan = service.openScan.bind(service);
  let scans = 0;
  service.openScan = (options) => {
    // The first one tells the revision at which the restore begins.
    if (++scans === 2) {
      const key = hashKey(Buffer.from('user:1'), service.partitionCount);
      service.write({ kind: 'delete', key, condition: null }, () => undefined);
    }
    return openScan(options);
  };
  const ran = await target.cairn(['restore', folderOf(t, backup()), '--to', 'newest', '--prefix', 'user:']);
  assert.deepEqual([ran.code, counts(ran)], [4, { written: 2, deleted: 0, same: 0, changed: 1, failed: 0 }], ran.err);
  assert.match(ran.err, /skipped, because other clients changed them: 1 key: user:1\n/);
  assert.deepEqual(Object.keys(await keysOf(target)), ['user:3', 'user:4']);
});

test('expired items are left out, and others keep their expiry, content type and bytes', async (t) => {
  const base = new MemoryBackup().base(10, [
    '{"key":"a","value":1,"revision":5,"expiresAt":"2025-01-31T12:00:00.000Z"}',
    '{"key":"b","valueBase64":"/9j/AAE=","contentType":"image/jpeg","revision":6,"expiresAt":"2090-01-31T12:00:00.123Z"}',
    '{"keyBase64":"//4A","value":null,"revision":7}',
  ]);
  const target = await node(t);
  const ran = await target.cairn(['restore', folderOf(t, base), '--to', '10']);
  assert.deepEqual([ran.code, counts(ran)], [0, { written: 2, deleted: 0, same: 0, changed: 0, failed: 0 }], ran.err);
  const found = (await target.cairn(['range'])).out.replaceAll(/,"revision":\d+/g, '');
  const expected =
    '{"key":"b","valueBase64":"/9j/AAE=","contentType":"image/jpeg","expiresAt":"2090-01-31T12:00:00.123Z"}';
  assert.equal(found, `${expected}\n{"keyBase64":"//4A","value":null}\n`);
});

test('schemas are set after the values, which may not fit them, unless --no-schemas is given', async (t) => {
  const { port, fetch } = await startFixture(t);
  const schema = '{"type":"string","maxLength":12345678901234567890}';
  const place = folderOf(
    t,
    backup()
      .settings(5, { schemas: [{ prefix: 'user:', mode: 'warn', schema }], users: [], roles: [] })
      .settings(15, { schemas: [{ prefix: 'log:', mode: 'enforce', schema: 'true' }] }),
  );
  const stored = async (): Promise<string> => (await fetch('/api/v1/schemas')).text();
  const restore = async (...words: string[]): Promise<Ran> =>
    (await node(t)).cairn(['restore', place, '--to', '12', '--http', `127.0.0.1:${port}`, ...words]);
  assert.equal((await restore('--no-schemas')).code, 0);
  assert.equal(await stored(), '{"items":[]}');
  const ran = await restore();
  assert.equal(ran.code, 0, ran.err);
  assert.match(
    await stored(),
    /^\{"items":\[\{"prefix":"user:","version":1,"mode":"warn","schema":\{.*12345678901234567890\}\}\]\}$/,
  );
  // In a running cluster, schemas that came later don't refuse the values of before.
  for (const prefix of ['later:', 'user:']) {
    const headers = { 'Content-Type': 'application/json' };
    const changed = await fetch(`/api/v1/schemas/${prefix}`, { method: 'PUT', headers, body: '{"type":"number"}' });
    assert.equal(changed.status, 200, await changed.text());
  }
  const running = await node(t);
  await running.cairn(['put', 'a', '1']);
  const again = await running.cairn(['restore', place, '--to', '12', '--all', '--http', `127.0.0.1:${port}`]);
  assert.equal(again.code, 0, again.err);
  assert.match(again.err, /^restoring/);
  assert.match(await stored(), /^\{"items":\[\{"prefix":"user:","version":\d+,"mode":"warn",[^[]*\]\}$/);
  // The schemas would go to the node with the usual port, which may be of another cluster.
  const unnamed = await running.cairn(['restore', place, '--to', '12', '--all']);
  assert.deepEqual([unnamed.code, /--endpoints needs --http/.test(unnamed.err)], [2, true], unnamed.err);
  const unreachable = await node(t);
  const refused = await unreachable.cairn(['restore', place, '--to', '12', '--http', '127.9.9.9:8080']);
  assert.deepEqual([refused.code, await keysOf(unreachable)], [6, {}]);
  assert.match(
    refused.err,
    /nothing is listening there; pass the HTTP port of a node with --http, or skip the schemas/,
  );
});

test('a restore with --all to a time without schemas removes those of today, which accept everything until then', async (t) => {
  const { port, fetch } = await startFixture(t);
  const none = { schemas: [], users: [], roles: [] };
  const [place, lost] = [folderOf(t, backup().settings(5, none)), folderOf(t, backup())];
  const set = {
    method: 'PUT',
    headers: { 'Content-Type': 'application/json' },
    body: '{"maxLength":12345678901234567890}',
  };
  assert.equal((await fetch('/api/v1/schemas/user:', set)).status, 200);
  const stored = async (): Promise<string> => (await fetch('/api/v1/schemas')).text();
  const target = await node(t);
  const restore = (from: string, ...words: string[]): Promise<Ran> =>
    target.cairn(['restore', from, '--to', '12', '--http', `127.0.0.1:${port}`, ...words]);
  // Nobody knows which schemas a backup had that has lost its settings.
  for (const words of [[place], [place, '--prefix', 'user:'], [place, '--all', '--no-schemas'], [lost, '--all']]) {
    const ran = await restore(words[0]!, ...words.slice(1));
    assert.equal(ran.code, 0, ran.err);
    assert.match(await stored(), /"prefix":"user:","version":\d+,"mode":"enforce"/, words.join(' '));
  }
  const dry = await restore(place, '--all', '--dry-run');
  assert.match(dry.err, /would remove all schemas\n/);
  assert.match(await stored(), /"prefix":"user:"/);
  const { service } = target;
  const write = service.write.bind(service);
  const found: Promise<string>[] = [];
  service.write = (command, done) => {
    found.push(stored());
    write(command, done);
  };
  await target.cairn(['put', 'user:9', '1']);
  found.length = 0;
  const ran = await restore(place, '--all');
  assert.equal(ran.code, 0, ran.err);
  assert.ok(found.length > 0);
  for (const text of await Promise.all(found)) {
    assert.match(text, /"mode":"warn","schema":\{"maxLength":12345678901234567890\}/);
  }
  assert.equal(await stored(), '{"items":[]}');
  assert.match(ran.err, /removed the schema of "user:", which did not exist then\n/);
  assert.doesNotMatch((await restore(place, '--all', '--dry-run')).err, /schemas/);
});

test('Ctrl-C during a restore says that the command must run again', async (t) => {
  const { service, cairn } = await node(t);
  // The command sends the signal to its process again, which would end it if nobody else listened.
  let signals = 0;
  const ended = new Promise<void>((resolve) => {
    const take = (): void => void (++signals === 2 && resolve());
    process.on('SIGINT', take);
    t.after(() => process.off('SIGINT', take));
  });
  const write = service.write.bind(service);
  service.write = (command, done) => {
    service.write = write;
    process.emit('SIGINT', 'SIGINT');
    write(command, done);
  };
  const { err } = await cairn(['restore', folderOf(t, backup()), '--to', 'newest']);
  await ended;
  assert.match(
    err,
    /\nthe restore stopped before the end\. Run the same command with --all --no-schemas again to continue/,
  );
});

test('options of keys and of backups are not mixed, and what is no backup is refused', async (t) => {
  const place = folderOf(t, backup());
  const { cairn } = await node(t);
  for (const [words, expected] of [
    [[place], /the time to restore is missing; pass --to/],
    [['a'], /the time to restore is missing; pass --at/],
    [['a', '--to', '10'], /"a" is not a backup/],
    [[place, '--to', '10', '--ttl', '5'], /--ttl cannot be used with --to, which restores a backup/],
    [[place, '--to', '10', '--key-base64'], /--key-base64 cannot be used with --to/],
    [['a', '--at', '10', '--dry-run'], /--dry-run cannot be used with --at, which restores a key/],
    [['a', '--at', '10', '--no-schemas'], /--no-schemas cannot be used with --at/],
    [['a', '--at', '10', '--s3-region', 'x'], /--s3-region cannot be used with --at/],
    [['a', '--at', '10', '--to', '10'], /'--at <when>' cannot be used with option '--to <when>'/],
    [[place, '--to', 'yesterday'], /found "yesterday"/],
    [[place, '--to', '10', '--prefix', 'a', '--all'], /--prefix cannot be used with --all/],
    [[place, '--to', '10', '--prefix', ''], /--prefix must not be empty/],
    [['s3://', '--to', '10'], /expected s3:\/\/bucket\/prefix/],
  ] as const) {
    const ran = await cairn(['restore', ...words]);
    assert.equal(ran.code, 2, words.join(' '));
    assert.match(ran.err, expected);
  }
  const outside = await cairn(['restore', place, '--to', '25']);
  assert.match(
    outside.err,
    /^error: history_gone: the backup can restore only these times \(2025-.* to 2025-.*not 2025/,
  );
});

test('each time that a list shows can be restored', async (t) => {
  const place = folderOf(
    t,
    new MemoryBackup()
      .base(4_096_100, [put('a', '1', 5)])
      .base(8_192_100, [put('a', '2', 4_096_200)])
      .changes(8_192_100, 12_288_200, put('a', '3', 12_288_150)),
  );
  const { out } = await runCli(['backup', 'list', place, '-o', 'raw']);
  const values: unknown[] = [];
  for (const time of out.split(/\s/).filter((text) => text !== '')) {
    const target = await node(t);
    const ran = await target.cairn(['restore', place, '--to', time]);
    assert.equal(ran.code, 0, ran.err);
    values.push((await keysOf(target))['a']);
  }
  assert.deepEqual(values, ['1', '1', '2', '3']);
});

test('a backup is listed and pruned', async (t) => {
  const old = new MemoryBackup()
    .base(10, [put('a', '1', 5)])
    .changes(10, 4_096_000)
    .base(4_096_000, []);
  old.changes(4_096_000, 8_192_000).base(8_192_000, []);
  const place = folderOf(t, old);
  const listed = await runCli(['backup', 'list', place]);
  assert.equal(listed.code, 0, listed.err);
  assert.match(listed.out, /^RESTORABLE FROM +TO\n2025-01-01T00:00:00\.000Z +2025-01-01T00:00:02\.000Z\n/);
  const { restorable, bases } = JSON.parse((await runCli(['backup', 'list', place, '-o', 'json'])).out) as {
    restorable: unknown[];
    bases: { revision: number; whole: boolean }[];
  };
  assert.deepEqual(restorable, [{ from: '2025-01-01T00:00:00.000Z', to: '2025-01-01T00:00:02.000Z' }]);
  assert.deepEqual(
    bases.map(({ revision, whole }) => [revision, whole]),
    [
      [10, true],
      [4_096_000, true],
      [8_192_000, true],
    ],
  );
  assert.match((await runCli(['backup', 'list', path.join(place, 'base')])).err, /has no backup: no file cairn-backup/);
});

test('a backup is pruned as --keep says, counted from its own end', async (t) => {
  const day = 86_400_000 * 4096;
  const old = new MemoryBackup().base(10, [put('a', '1', 5)]).changes(10, day);
  const place = folderOf(t, old.base(day, []).changes(day, 3 * day));
  const dry = await runCli(['backup', 'prune', place, '--keep', '1h', '--dry-run']);
  assert.equal((JSON.parse(dry.out) as { files: number }).files, 3);
  assert.equal((await runCli(['backup', 'prune', place, '--keep', '1h'])).out, dry.out.replace('"dryRun":true,', ''));
  assert.equal(
    (JSON.parse((await runCli(['backup', 'prune', place, '--keep', '1h'])).out) as { files: number }).files,
    0,
  );
  assert.match(
    (await runCli(['backup', 'prune', place, '--keep', 'all'])).err,
    /--keep: expected times such as 7d,4w,12m/,
  );
  // A default could delete what the cluster keeps.
  assert.match((await runCli(['backup', 'prune', place])).err, /required option '--keep/);
});
