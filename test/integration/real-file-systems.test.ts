// Full disks as users have them: ext4 keeps blocks for root, btrfs needs space to overwrite, and a quota is invisible
// until a write fails. The node runs as an unprivileged user.

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { join } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { FolderTarget } from '../../src/platform/backup/folder-target.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { CAIRN } from '../cli/built-command.ts';
import { afterwards, put, temporaryDirectory, until, valueOf } from './data-directory.ts';
import { call, keepAliveAgent, member } from './http-call.ts';
import { startServer, type ServerProcess } from './server-process.ts';

const NOBODY = 65534;
const AS_NOBODY = {
  NODE_OPTIONS: `--import=data:text/javascript,if(process.getuid()===0){process.setgroups([]);process.setgid(${NOBODY});process.setuid(${NOBODY})}`,
};
const FLAGS = ['--memtable-size-mb', '4', '--history-window', '1s'];
const KEYS = 100;
const VALUE_BYTES = 100_000;
const env = { ...process.env, PATH: `${process.env['PATH']}:/usr/sbin` };

/** Returns the mount point, or skips the test and returns null. */
function mountImage(t: TestContext, type: 'ext4' | 'btrfs'): string | null {
  const folder = temporaryDirectory(t);
  const [image, volume] = [join(folder, 'image'), join(folder, 'volume')];
  try {
    execFileSync(process.execPath, ['--check', CAIRN], { uid: NOBODY, gid: NOBODY, stdio: 'pipe' });
    fs.mkdirSync(volume);
    execFileSync('truncate', ['-s', '300M', image]);
    // Root's share is larger than all that the node can free, as on a disk of a usual size.
    execFileSync(`mkfs.${type}`, ['-q', ...(type === 'ext4' ? ['-b4096', '-m40'] : []), image], { env, stdio: 'pipe' });
    execFileSync('mount', ['-o', 'loop', image, volume], { stdio: 'pipe' });
  } catch (error) {
    t.skip(`root, mkfs.${type}, a loop device or a checkout that all users can read is missing: ${String(error)}`);
    return null;
  }
  afterwards(t, () => spawnSync('umount', ['--lazy', volume]));
  for (const path of [folder, volume]) fs.chmodSync(path, 0o777);
  return volume;
}

function fillAsRoot(volume: string): void {
  for (const size of ['1M', '4k']) {
    spawnSync('dd', ['if=/dev/zero', `of=${volume}/other`, `bs=${size}`, 'oflag=append', 'conv=notrunc,fsync']);
  }
}

class UnprivilegedNode {
  readonly dataDir: string;
  readonly #agent = keepAliveAgent(1);
  #server: ServerProcess | null = null;

  constructor(t: TestContext, volume: string) {
    this.dataDir = join(volume, 'data');
    afterwards(t, () => this.#server?.stop('SIGKILL'));
  }

  async restart(): Promise<void> {
    await this.#server?.stop('SIGKILL');
    this.#server = await startServer(this.dataDir, FLAGS, AS_NOBODY);
  }

  async startWithKeys(): Promise<void> {
    await this.restart();
    assert.equal(fs.statSync(this.dataDir).uid, NOBODY);
    for (let i = 0; i < KEYS; i++)
      await put(this.#agent, this.#server!.httpPort, `k${i}`, valueOf('k', i, VALUE_BYTES));
  }

  async statusOf(method: 'PUT' | 'DELETE', i: number): Promise<number> {
    const body = method === 'PUT' ? JSON.stringify({ value: valueOf('k', i, VALUE_BYTES) }) : undefined;
    return (await call(this.#agent, this.#server!.httpPort, method, `/api/v1/kv/k${i}`, body)).status;
  }

  /** Returns the number of keys. */
  async writeUntilFull(): Promise<number> {
    let count = KEYS;
    for (let status = 0; status !== 507; count += Number(status === 200)) status = await this.statusOf('PUT', count);
    return count;
  }

  async assertKeys(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const { status, body } = await call(this.#agent, this.#server!.httpPort, 'GET', `/api/v1/kv/k${i}`);
      assert.equal(status, 200, body);
      assert.equal(member(body, 'value'), valueOf('k', i, VALUE_BYTES));
    }
  }
}

describe('Rule full-disks-can-be-emptied on real file systems', { concurrency: true }, () => {
  for (const type of ['ext4', 'btrfs'] as const) {
    test(`after root has filled ${type}, a node restarts, serves reads and deletes, and takes writes again`, async (t) => {
      const volume = mountImage(t, type);
      if (volume === null) return;
      const node = new UnprivilegedNode(t, volume);
      await node.startWithKeys();
      const ballast = join(node.dataDir, 'cairn.ballast');
      await until('the ballast is whole', () => fs.statSync(ballast, { throwIfNoEntry: false })?.size === 4 << 20);
      fillAsRoot(volume);
      const doctor = spawnSync(process.execPath, [CAIRN, 'doctor', '--data-dir', node.dataDir, '--ports', '0'], {
        uid: NOBODY,
        gid: NOBODY,
      });
      assert.match(doctor.stdout.toString(), /free space\W+(status\W+)?warn/);
      await node.restart();
      await node.restart();
      const count = await node.writeUntilFull();
      await node.assertKeys(count);
      for (let i = 0; i < count; i++)
        await until(`k${i} is deleted`, async () => (await node.statusOf('DELETE', i)) === 200);
      await until('writes resume', async () => (await node.statusOf('PUT', 0)) === 200);
    });
  }

  test('a used-up quota acts as a full disk, for a node and for the folder of a backup', async (t) => {
    const volume = mountImage(t, 'btrfs');
    if (volume === null) return;
    const btrfs = (...words: string[]): unknown => execFileSync('btrfs', [...words, volume], { env, stdio: 'pipe' });
    btrfs('quota', 'enable');
    btrfs('qgroup', 'limit', '90M');
    const node = new UnprivilegedNode(t, volume);
    await node.startWithKeys();
    const count = await node.writeUntilFull();
    const backups = new FolderTarget(volume, new NodeClock());
    await assert.rejects(backups.write('large', new Uint8Array(64 << 20)), { code: 'disk_full' });
    await node.restart();
    await node.assertKeys(count);
    btrfs('qgroup', 'limit', 'none');
    await until('writes resume', async () => (await node.statusOf('PUT', 0)) === 200);
  });
});
