import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { connect } from '../../server/api/etcd/etcd-node.ts';
import { missing } from '../tool.ts';
import { startKeyspace } from './keyspace-server.ts';

/** One process of etcdctl. */
class Etcdctl {
  output = '';
  readonly child;
  readonly ended: Promise<unknown>;

  constructor(t: TestContext, url: string, command: string, input = '') {
    const options = ['--endpoints', url, '--dial-timeout', '60s', '--command-timeout', '60s'];
    this.child = spawn('etcdctl', [...options, ...command.split(' ')]);
    this.ended = once(this.child, 'close');
    for (const pipe of [this.child.stdout, this.child.stderr]) pipe.on('data', (text) => (this.output += String(text)));
    if (input !== '') this.child.stdin.end(input);
    afterwards(t, () => this.child.kill('SIGKILL'));
  }

  /** Rejects with the output if the command fails. */
  async result(): Promise<string> {
    await this.ended;
    assert.equal(this.child.exitCode, 0, this.output);
    return this.output;
  }

  prints(pattern: RegExp): Promise<void> {
    return until(`etcdctl prints ${pattern}`, () => {
      assert.equal(this.child.exitCode, null, this.output);
      return pattern.test(this.output);
    });
  }
}

test('etcdctl', { skip: missing('etcdctl') }, async (t) => {
  const url = await startKeyspace(t);
  const client = await connect(t, url);
  const start = (command: string) => new Etcdctl(t, url, command);
  const run = (command: string, input?: string) => new Etcdctl(t, url, command, input).result();
  const put = async (key: string, value: string) =>
    Number(/"revision":(\d+)/.exec(await run(`put ${key} ${value} -w json`))![1]);
  const untilKeys = (folder: string, count: number) => {
    const span = { key: Buffer.from(`${folder}/`), rangeEnd: Buffer.from(`${folder}0`) };
    return until(`${folder} has ${count} keys`, async () => (await client.call('Range', span)).count === count);
  };
  const grant = async () => (await client.call('LeaseGrant', { TTL: 3600 })).ID;

  await t.test('put, get, del and compaction', async () => {
    const [first, second] = [await put('data/a', '1'), await put('data/b', '2')];
    assert.equal(await run('put data/a 3 --prev-kv'), 'OK\ndata/a\n1\n');
    assert.equal(await run('get data/ --prefix --sort-by MODIFY'), 'data/b\n2\ndata/a\n3\n');
    assert.equal(await run(`get data/ --prefix --rev ${first}`), 'data/a\n1\n');
    assert.equal(await run('del data/ --prefix'), '2\n');
    await run(`compaction ${second}`);
    await assert.rejects(run(`get data/a --rev ${first}`), /required revision has been compacted/);
  });

  await t.test('txn', async () => {
    const revision = await put('txn', 'old');
    const script = `mod("txn") = "${revision}"\n\nput txn new\nget txn --rev=${revision}\n\nget txn\n\n`;
    assert.equal(await run('txn', script), 'SUCCESS\n\nOK\n\ntxn\nold\n');
    assert.equal(await run('txn', script), 'FAILURE\n\ntxn\nnew\n');
  });

  await t.test('watch', async () => {
    const watch = start(`watch w/ --prefix --prev-kv --rev ${await put('w/a', '1')}`);
    await watch.prints(/^PUT\nw\/a\n1\n$/);
    await run('del w/a');
    await watch.prints(/\nDELETE\nw\/a\n1\nw\/a\n\n$/);
  });

  await t.test('lease', async () => {
    const id = /^lease (\w+) granted/.exec(await run('lease grant 600'))![1]!;
    await run(`put leased 1 --lease ${id}`);
    assert.match(await run(`lease keep-alive --once ${id}`), /keepalived with TTL\(600\)/);
    assert.match(await run(`lease timetolive --keys ${id}`), /attached keys\(\[leased\]\)/);
    assert.equal(await run('lease list'), `found 1 leases\n${id}\n`);
    await run(`lease revoke ${id}`);
    assert.equal(await run('get leased'), '');
  });

  await t.test('lock and the service Lock exclude each other', async () => {
    const name = Buffer.from('job');
    const { key } = await client.call('Lock', { name, lease: await grant() });
    const second = start('lock job --ttl 600');
    await untilKeys('job', 2);
    const third = client.call('Lock', { name, lease: await grant() });
    await untilKeys('job', 3);
    assert.equal(second.output, '');
    await client.call('Unlock', { key });
    await second.prints(/^job\/\w+\n/);
    const whileHeld = await put('clock', '1');
    second.child.kill('SIGINT');
    assert.ok((await third).header.revision > whileHeld);
  });

  await t.test('elect and the service Election agree on the leader', async () => {
    const name = Buffer.from('office');
    const [first, listener] = [start('elect office ann'), start('elect --listen office')];
    await listener.prints(/\nann\n$/);
    const second = client.call('Campaign', { name, lease: await grant(), value: Buffer.from('bob') });
    await untilKeys('office', 2);
    assert.equal(String((await client.call('Leader', { name })).kv.value), 'ann');
    first.child.kill('SIGINT');
    const { leader } = await second;
    await listener.prints(/\nbob\n$/);
    const third = start('elect office cy');
    await untilKeys('office', 2);
    assert.equal(third.output, '');
    await client.call('Resign', { leader });
    await third.prints(/\ncy\n$/);
  });

  await t.test('endpoint status, member list, alarm list and defrag', async () => {
    assert.match(await run('endpoint status'), /, 3\.5\.99, .+, true, false, /);
    assert.match(await run('endpoint status --cluster'), /^http:.+, 3\.5\.99, /);
    assert.match(await run('member list'), /^\w+, started, n1, /);
    assert.equal(await run('alarm list'), '');
    assert.match(await run('defrag'), /^Finished defragmenting/);
  });

  await t.test('other maintenance commands name the command of Cairn', async (t) => {
    for (const [command, advice] of [
      [`snapshot save ${join(temporaryDirectory(t), 'snapshot')}`, 'backup start'],
      ['endpoint hashkv', 'cluster status'],
      ['move-leader 1', 'node lead'],
      [`member add n2 --peer-urls ${url}`, 'serve --join'],
      [`member update 1 --peer-urls ${url}`, 'serve --host'],
      ['member promote 1', 'serve --join'],
      ['member remove 1', 'node remove'],
    ] as const) {
      await assert.rejects(run(command), new RegExp(`Unimplemented.+cairn ${advice}`));
    }
  });

  await t.test('make-mirror copies a prefix, and follows its changes', async () => {
    await put('source/a', '1');
    start(`make-mirror --prefix source/ --dest-prefix copy/ ${url}`);
    await untilKeys('copy', 1);
    await run('txn', '\ndel source/a\nput source/b 2\nput source/c 3\n\n\n');
    await untilKeys('copy', 2);
    assert.equal(await run('get copy/ --prefix'), 'copy/b\n2\ncopy/c\n3\n');
  });
});

const isTooLong = process.env['CAIRN_TEST_CHECK_PERF'] !== '1' && 'takes a minute; set CAIRN_TEST_CHECK_PERF=1';

test('no request of `etcdctl check perf` fails', { skip: missing('etcdctl') || isTooLong }, async (t) => {
  const check = new Etcdctl(t, await startKeyspace(t), 'check perf');
  // The exit code also depends on the speed of the machine.
  await check.ended;
  assert.match(check.output, /Throughput (is|too low:) \d+ writes/);
  assert.doesNotMatch(check.output, /error/i);
  t.diagnostic(check.output.match(/(Throughput|Slowest|Stddev).*/g)!.join('; '));
});
