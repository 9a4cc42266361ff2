import assert from 'node:assert/strict';
import path from 'node:path';
import test from 'node:test';
import { folderOf, MemoryBackup, put } from '../../../streams/backup/backup-fixture.ts';
import { afterwards, SMALL, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { cairn, done, ready, secure, setUpAsIn, type Ports } from '../mirror/secured-source.ts';

test('a dry run changes nothing, and ends as the restore does', async (t) => {
  const folder = temporaryDirectory(t);
  const flags = [...SMALL, '--partitions', '2'];
  const source = await startInProcess(path.join(folder, 'source'), flags);
  afterwards(t, () => source.stop());
  const admin = await secure(source, path.join(folder, 'source'));
  const tokenFile = await setUpAsIn('docs/operate/standby.md', source, admin, folder);
  const mirror = [
    '--standby',
    'us',
    '--mirror-from',
    `127.0.0.1:${source.clientPort}`,
    '--mirror-token-file',
    tokenFile,
  ];
  const standby = await startInProcess(path.join(folder, 'standby'), [...flags, ...mirror, '--max-value-mb', '4']);
  afterwards(t, () => standby.stop());
  await ready(standby);
  const state = (): Promise<string[]> =>
    Promise.all(['range', 'schema get -o json'].map((line) => done(source, admin, line)));
  const compare = async (node: Ports, words: string, failure: RegExp | null): Promise<void> => {
    const before = await state();
    const dry = await cairn(node, admin, `restore ${words} --dry-run`);
    assert.deepEqual(await state(), before);
    const real = await cairn(node, admin, `restore ${words}`);
    assert.deepEqual([dry.code, real.code === 0], [real.code, failure === null], dry.err + real.err);
    if (failure !== null) for (const { err } of [dry, real]) assert.match(err, failure);
  };
  const backupOf = (value: string, settings: Parameters<MemoryBackup['settings']>[1] = {}): string =>
    `'${folderOf(t, new MemoryBackup().base(10, [put('a', value, 5)]).settings(5, settings))}' --to newest`;

  await t.test(
    'with a value that is too large for the source, also through a standby with a higher limit',
    async () => {
      const backup = backupOf(`"${'x'.repeat(1 << 20)}"`);
      for (const node of [source, standby]) await compare(node, backup, /key a: .*raise --max-value-mb/);
    },
  );

  await t.test('with settings that only the source can change', async () => {
    await compare(standby, `${backupOf('1')} --all`, null);
    const users = [{ name: 'ann', password: '', roles: [] }];
    await compare(standby, `${backupOf('1', { users })} --all --with-users`, /restored at its source/);
    const backup = backupOf('2', { schemas: [{ prefix: 'a', mode: 'enforce', schema: '{}' }] });
    await compare(standby, `${backup} --all`, /is a mirror.*Nothing was written/);
    assert.equal(await done(source, admin, 'get a -o raw'), '1\n');
    await compare(standby, `${backup} --all --no-schemas --no-indexes`, null);
    await compare(source, `${backup} --all`, null);
  });

  const past = `--prefix a --at ${await done(source, admin, 'put a 3 -o raw')}`;
  await done(source, admin, 'put a 4');

  await t.test('except for a user who may only read, who sees what differs and gets a warning', async () => {
    await done(source, admin, 'role set viewer --read a');
    await done(source, admin, 'user set bob --roles viewer');
    const token = (await done(source, admin, 'token create --user bob')).trim();
    for (const words of [past, `${backupOf('5')} --prefix a`]) {
      const { code, out, err } = await cairn(source, token, `restore ${words} --dry-run`);
      assert.equal(code, 0, err);
      assert.match(out, /"written":1/);
      assert.match(err, /warning: .*the restore would fail.*write the key "a"/);
    }
  });

  await t.test("with a value from the history that today's schema refuses", async () => {
    await done(source, admin, 'schema set a', '{"minimum":4}');
    await compare(source, past, /key a: .*schema/);
  });
});
