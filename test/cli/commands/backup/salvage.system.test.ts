import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { revisionToMs } from '../../../../src/base/times.ts';
import { DataDirectoryLock } from '../../../../src/platform/disk/data-directory-lock.ts';
import type { SalvageReport } from '../../../../src/server/salvage/salvage.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { BUCKET, CREDENTIALS, REGION, S3Server } from '../../../platform/backup/s3-server.ts';
import { projectRoot } from '../../../tidy/source-tree.ts';
import { assertRestored, restore } from '../../../upgrade/backups.ts';
import { TODAY } from '../../../upgrade/builds.ts';
import { checkBackup } from '../../../upgrade/check-data.ts';
import { keyFlags } from '../../../upgrade/encryption.ts';
import { fixturesOf } from '../../../upgrade/fixtures.ts';
import { nodesOf } from '../../../upgrade/nodes.ts';
import { RELEASES } from '../../../upgrade/releases.ts';
import { newestRevision, readState } from '../../../upgrade/stored-state.ts';
import type { Written } from '../../../upgrade/write-data.ts';
import { runCli } from '../../run-cli.ts';

/** A fixture has a killed node in `n1`, with data in its tables, in its log, and in an open transaction. */
function unpack(name: string, folder: string): string {
  execFileSync('tar', ['-xzf', join(projectRoot(), `test/fixtures/${name}.tar.gz`), '--no-same-owner', '-C', folder]);
  return folder;
}

function fingerprint(folder: string): string[] {
  return ['.', ...(fs.readdirSync(folder, { recursive: true }) as string[])].map((name) => {
    const stat = fs.statSync(join(folder, name));
    const content = stat.isFile() ? fs.readFileSync(join(folder, name)) : '';
    return `${name} ${stat.mtimeMs} ${createHash('sha1').update(content).digest('hex')}`;
  });
}

for (const name of new Set(RELEASES.flatMap(fixturesOf))) {
  test(`the directory of the fixture ${name} is salvaged unchanged, and restores whole`, async (t) => {
    const folder = unpack(name, temporaryDirectory(t));
    const [dataDir, saved] = [join(folder, 'n1'), join(folder, 'saved')];
    const before = fingerprint(dataDir);
    execFileSync('chmod', ['-R', 'a-w', dataDir]);
    const { code, out, err } = await runCli([
      'salvage',
      '--data-dir',
      dataDir,
      saved,
      ...keyFlags('--key-file', folder),
    ]);
    execFileSync('chmod', ['-R', 'u+w', dataDir]);
    assert.equal(code, 0, out + err);
    assert.match(out, /^saved \d+ keys up to /);
    assert.deepEqual(fingerprint(dataDir), before);

    const written = JSON.parse(fs.readFileSync(join(folder, 'written.json'), 'utf8')) as Written;
    const { state, features } = written;
    const nodes = await nodesOf(t, ['n1']);
    nodes.clockShiftMs = Math.round(revisionToMs(newestRevision(state))) + 3_600_000 - Date.now();
    if (features === undefined) {
      await restore(nodes, saved);
      return assertRestored(await readState(nodes.client(TODAY)), state);
    }
    await checkBackup(nodes, saved, { ...written, features: { ...features, backupRevision: Infinity } });
    const restored = await readState(nodes.client(TODAY));
    const indented = Object.keys(state).filter((key) => key.endsWith('pretty'));
    assert.ok(indented.length > 0);
    for (const key of indented) assert.equal(restored[key]!.value, state[key]!.value);
  });
}

for (const name of new Set(RELEASES.flatMap(fixturesOf))) {
  test(`the directory of the fixture ${name} yields the same keys without its manifest`, async (t) => {
    const folder = unpack(name, temporaryDirectory(t));
    const dataDir = join(folder, 'n1');
    const keys = keyFlags('--key-file', folder);
    const salvage = async (target: string): Promise<{ kinds: string[]; parts: string[] }> => {
      const saved = join(folder, target);
      const options = [...keys, '--key', 'plain', '-o', 'json'];
      const { code, out, err } = await runCli(['salvage', '--data-dir', dataDir, saved, ...options]);
      assert.equal(code, 0, out + err);
      const files = (fs.readdirSync(saved, { recursive: true }) as string[]).filter((file) => file.endsWith('.gz'));
      const parts = files.toSorted().map((file) => gunzipSync(fs.readFileSync(join(saved, file))).toString());
      return { kinds: (JSON.parse(out) as SalvageReport).findings.map(({ kind }) => kind), parts };
    };
    const whole = await salvage('whole');
    assert.ok(whole.parts.length > 0);
    for (const file of fs.readdirSync(dataDir)) if (file.startsWith('MANIFEST')) fs.rmSync(join(dataDir, file));
    assert.deepEqual(await salvage('inferred'), { kinds: ['no-manifest', ...whole.kinds], parts: whole.parts });
  });
}

test('a salvage of an encrypted directory', async (t) => {
  const folder = unpack('version-14', temporaryDirectory(t));
  const [dataDir, keys, saved] = [join(folder, 'n1'), join(folder, 'keys'), join(folder, 'saved')];
  const command = ['salvage', '--data-dir', dataDir, '--key-file', keys];
  const assertRefused = async (words: readonly string[], message: RegExp): Promise<void> => {
    const { code, err } = await runCli(words);
    assert.match(err, message);
    assert.equal(code, 2);
    assert.ok(!fs.existsSync(join(saved, 'cairn-backup.json')));
  };

  await t.test('rejects wrong directories, keys and targets', async () => {
    const other = join(unpack('version-5', temporaryDirectory(t)), 'n1');
    const plainFirst = join(folder, 'plain-first');
    fs.writeFileSync(plainFirst, `plain\n${fs.readFileSync(keys, 'utf8')}`);
    fs.symlinkSync(dataDir, join(folder, 'link'));
    await assertRefused(['salvage', '--data-dir', dataDir, saved], /is encrypted; pass key \w{8} with --key-file/);
    await assertRefused(
      [...command, '--key-file', plainFirst, saved],
      /pass --key ID to encrypt the backup, or --key plain/,
    );
    await assertRefused([...command, '--key', '12345678', saved], /--key must be "plain" for no encryption, or the id/);
    await assertRefused([...command, '--data-dir', other, saved], /belong to different clusters/);
    await assertRefused([...command, '--data-dir', folder, saved], /is not a data directory/);
    await assertRefused([...command, '--data-dir', keys, saved], /there is no folder/);
    await assertRefused([...command, join(folder, 'link/saved')], /is inside the data directory/);
    await assertRefused([...command, other], /put --data-dir before each data directory/);
    await assertRefused([...command, join(other, 'log/saved')], /is inside the data directory/);
    await assertRefused([...command, join(folder, 'backup')], /already has the files of a backup/);
  });

  await t.test('and a running node exclude each other', async () => {
    const node = DataDirectoryLock.acquire(dataDir);
    await assertRefused([...command, saved], /is in use by process \d+; stop that node first/);
    node.release();
    const reader = DataDirectoryLock.acquireForReading(dataDir)!;
    assert.throws(() => DataDirectoryLock.acquire(dataDir), /is in use by `cairn salvage`/);
    reader.release();
  });

  await t.test('writes an encrypted backup to S3', async () => {
    const store = await S3Server.start();
    t.after(() => store.close());
    const target = [`s3://${BUCKET}/saved`, '--s3-endpoint', store.endpoint, '--s3-region', REGION];
    const environment = {
      AWS_ACCESS_KEY_ID: CREDENTIALS.accessKeyId,
      AWS_SECRET_ACCESS_KEY: CREDENTIALS.secretAccessKey,
    };
    assert.match((await runCli([...command, ...target], '', environment)).out, /, encrypted with key \w{8}\n$/);
    assert.equal(store.objects.size, 4);
    for (const { body } of store.objects.values()) assert.match(body.toString('latin1'), /^\{"version":2,"encryption"/);
  });

  await t.test('without its log ends with exit code 7, and --key plain writes a plain backup', async () => {
    fs.rmSync(join(dataDir, 'log'), { recursive: true });
    const { code, out } = await runCli([...command, saved, '--key', 'plain', '-o', 'json']);
    const report = JSON.parse(out) as SalvageReport;
    assert.deepEqual([code, report.findings.slice(0, 2).map(({ kind }) => kind)], [7, ['damaged-file', 'log-end']]);
    assert.ok(report.keys > 100);
    assert.equal((await runCli(['backup', 'list', saved])).code, 0);
  });
});
