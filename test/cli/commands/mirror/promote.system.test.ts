import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { Loopback } from '../../../../bench/runner/loopback.ts';
import type { MirrorStatusJson } from '../../../../src/base/mirror-json.ts';
import type { RunningNode } from '../../../../src/main.ts';
import { afterwards, SMALL, temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { cairn, done, ready, secure, setUpAsIn } from './secured-source.ts';

// Each step begins where the one before has ended.
test('a standby that is set up as standby.md says', async (t) => {
  const folder = temporaryDirectory(t);
  const loopback = await Loopback.claim();
  const { host } = loopback;
  const first = await loopback.port(2);
  const ports = { eu: first, us: first + 1 };
  const running = new Map<string, RunningNode>();
  afterwards(t, () => Promise.all([...running.values()].map((node) => node.stop())));
  const start = async (name: 'eu' | 'us', tokenFile?: string): Promise<RunningNode & { host: string }> => {
    const own = ['--host', host, '--management-host', host, '--client-port', `${ports[name]}`, '--partitions', '2'];
    const other = `${host}:${ports[name === 'eu' ? 'us' : 'eu']}`;
    const mirror =
      tokenFile === undefined ? [] : ['--standby', name, '--mirror-from', other, '--mirror-token-file', tokenFile];
    const node = await startInProcess(path.join(folder, name), [...SMALL, ...own, ...mirror]);
    running.set(name, node);
    return { ...node, host };
  };
  const stop = async (name: string): Promise<void> => {
    const node = running.get(name)!;
    running.delete(name);
    await node.stop();
  };
  let eu = await start('eu');
  const admin = await secure(eu, path.join(folder, 'eu'));
  const tokenFile = await setUpAsIn('docs/operate/standby.md', eu, admin, folder);
  await stop('eu');
  eu = await start('eu', tokenFile);
  let us = await start('us', tokenFile);
  const reaches = (node: typeof us, what: string, holds: (status: MirrorStatusJson) => boolean): Promise<void> =>
    until(what, async () => {
      const { out } = await cairn(node, admin, 'mirror status -o json');
      return out !== '' && holds(JSON.parse(out) as MirrorStatusJson);
    });
  const follows = (node: typeof us): Promise<void> => reaches(node, 'it follows', ({ state }) => state === 'following');
  await Promise.all([ready(eu), ready(us)]);
  await follows(us);

  await t.test('is listed at its source, which can not be promoted', async () => {
    await reaches(eu, 'the source knows a mark', ({ standbys = [] }) => (standbys[0]?.revision ?? 0) > 0);
    assert.match(await done(eu, admin, 'mirror status'), /^role +source\n\nSTANDBY +LAG +MARK\nus +\d+ s +\d+ \(/);
    const metrics = await fetch(`http://${host}:${eu.managementPort}/metrics`, {
      headers: { Authorization: `Bearer ${admin}` },
    });
    assert.match(await metrics.text(), /^cairn_standby_lag_seconds\{cluster_id="\w+",standby="us"\} \d/m);
    assert.equal((await cairn(eu, admin, 'mirror promote --force')).code, 4);
  });

  await t.test('is promoted and forgotten only by an administrator', async () => {
    const allow =
      '[{"cluster": ["mirror", "standby", "metrics", "backup", "feeds"]}, {"prefix": "", "rights": ["read", "write"]}]';
    await done(eu, admin, `role set operator --allow '${allow}'`);
    await done(eu, admin, 'user set olga --roles operator');
    const olga = (await done(eu, admin, 'token create --user olga')).trim();
    await until('the standby knows the token', async () => (await cairn(us, olga, 'mirror status')).code === 0);
    for (const [node, method, route] of [
      [us, 'POST', 'promote'],
      [eu, 'DELETE', 'standbys/us'],
      [eu, 'DELETE', 'former-source'],
    ] as const) {
      const address = `http://${host}:${node.managementPort}/api/v1/mirror/${route}`;
      assert.equal((await fetch(address, { method })).status, 401, route);
      const refusal = await fetch(address, { method, headers: { Authorization: `Bearer ${olga}` } });
      assert.equal(refusal.status, 403, route);
      assert.match(await refusal.text(), /admin/);
    }
    assert.equal((await cairn(us, olga, 'mirror promote --force --yes')).code, 5);
    assert.match(await done(us, admin, 'mirror status'), /^role +standby/);
  });

  await t.test('is promoted with every write, and the same command switches back', async () => {
    for (const [from, to] of [
      [eu, us],
      [us, eu],
    ] as const) {
      await done(from, admin, `put last ${from.clientPort}`);
      const { code, err } = await cairn(to, admin, 'mirror promote');
      assert.deepEqual(
        [code, err],
        [0, 'This cluster is the source. It has every write of the old source, which is demoted.\n'],
      );
      assert.equal((await done(to, admin, 'get last -o raw')).trim(), `${from.clientPort}`);
      await follows(from);
    }
  });

  const pay = async (node: typeof us): Promise<unknown> => {
    const response = await fetch(`http://${host}:${node.httpPort}/api/v1/kv/txn`, {
      method: 'POST',
      headers: { Authorization: `Bearer ${admin}`, 'Content-Type': 'application/json', 'Idempotency-Key': 'payment' },
      body: JSON.stringify({ success: [{ op: 'increment', key: 'balance', by: 100 }] }),
    });
    assert.equal(response.status, 200);
    return response.json();
  };
  await t.test('answers a retry from before the switch, and says that it lacks the backup of its source', async () => {
    mkdirSync(path.join(folder, 'backup'));
    await done(eu, admin, `backup start ${path.join(folder, 'backup')}`);
    const paid = await pay(eu);
    assert.match((await cairn(us, admin, 'mirror promote')).err, /^warning: no backup runs/m);
    await follows(eu);
    // The state is still that of the fence for a moment, while the old source has not reached its successor.
    await until('the old source forwards writes', async () => (await cairn(eu, admin, 'put forwarded 1')).code === 0);
    assert.deepEqual([await pay(us), await pay(eu)], [paid, paid]);
    assert.equal((await done(us, admin, 'get balance -o raw')).trim(), '100');
    assert.notEqual((await cairn(us, admin, `backup start ${path.join(folder, 'backup')}`)).code, 0);
    assert.match(await done(us, admin, 'cluster status'), /^warning: no backup runs/m);
    assert.match(await done(us, admin, 'mirror status'), /^warning +no backup runs/m);
    await done(us, admin, 'backup stop');
    assert.doesNotMatch(await done(us, admin, 'cluster status'), /backup/);
    assert.doesNotMatch((await cairn(eu, admin, 'mirror promote')).err, /backup/);
    await follows(us);
  });

  await t.test('is forgotten by its source', async () => {
    await stop('us');
    await done(eu, admin, 'mirror forget us');
    assert.equal(await done(eu, admin, 'mirror status'), 'role  source\n');
    assert.equal((await cairn(eu, admin, 'mirror forget us')).code, 3);
    assert.equal((await cairn(eu, admin, 'mirror forget ..')).code, 2);
    for (const words of ['', 'us --former-source'])
      assert.equal((await cairn(eu, admin, `mirror forget ${words}`)).code, 2);
    assert.equal((await cairn(eu, admin, 'mirror forget --former-source')).code, 3);
  });

  let promotedAt = '';
  await t.test('is forced only with consent, and says up to when it has the data', async () => {
    await done(eu, admin, 'put lost 1');
    await stop('eu');
    us = await start('us', tokenFile);
    await ready(us);
    assert.equal((await cairn(us, admin, 'mirror promote')).code, 4);
    const unasked = await cairn(us, admin, 'mirror promote --force');
    assert.equal(unasked.code, 2);
    assert.match(unasked.err, /has the data up to 20.*\nBoth clusters may accept writes.*\n.*pass --yes/);
    assert.match((await cairn(us, admin, 'mirror status')).out, /^role +standby/);
    const forced = await cairn(us, admin, 'mirror promote --force --yes -o raw');
    assert.equal(forced.code, 0, forced.err);
    promotedAt = forced.out.trim();
    assert.match(
      forced.err,
      new RegExp(`It has the data up to 20.*Z, revision ${promotedAt}\\.\\nwarning: no backup runs`),
    );
  });

  const unfencedMetric = async (): Promise<string | undefined> => {
    const metrics = await fetch(`http://${host}:${us.managementPort}/metrics`, {
      headers: { Authorization: `Bearer ${admin}` },
    });
    return /^cairn_mirror_unfenced_source\{cluster_id="\w+"\} (\d)$/m.exec(await metrics.text())?.[1];
  };
  await t.test('says that the old source is not fenced', async () => {
    assert.match(await done(us, admin, 'mirror status'), /^role +source\nwarning +the old source is not demoted yet/);
    assert.match(await done(us, admin, 'mirror status -o raw'), /^unfencedSource\ttrue$/m);
    assert.equal(await unfencedMetric(), '1');
  });

  await t.test('fences the old source when that returns, which then lists the lost write', async () => {
    eu = await start('eu', tokenFile);
    await reaches(eu, 'the old source has diverged', ({ state }) => state === 'diverged');
    const status = await cairn(eu, admin, 'mirror status -o raw');
    assert.equal(status.code, 1);
    const [, listing] =
      new RegExp(`cairn (watch --since ${promotedAt} --until \\d+)`).exec(status.out) ??
      assert.fail(status.out + status.err);
    assert.match(await done(eu, admin, `${listing} -o json`), /"key":"lost"/);
    assert.equal((await cairn(us, admin, 'get lost')).code, 3);
    await reaches(us, 'the new source knows of the fence', ({ unfencedSource }) => unfencedSource === undefined);
    assert.equal(await unfencedMetric(), '0');
  });

  await t.test('is not replaced by the old source without a warning of two sources', async () => {
    const planned = await cairn(eu, admin, 'mirror promote');
    assert.equal(planned.code, 4);
    assert.match(planned.err, /Another cluster is the source. A forced promotion would create two sources/);
    assert.doesNotMatch(planned.err, /--force/);
    const unasked = await cairn(eu, admin, 'mirror promote --force');
    assert.equal(unasked.code, 2);
    assert.match(
      unasked.err,
      /has diverged: another cluster is the source.*\nA forced promotion creates a second source/,
    );
  });
});
