// Today's build states the size of a log segment's file in its header, and the release truncates the file regardless.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { alignUp } from '../../src/storage/log/format.ts';
import { TODAY, type Build } from './builds.ts';
import { nodesOf } from './nodes.ts';

export async function cutLogAcrossUpgrade(t: TestContext, old: Build): Promise<void> {
  const nodes = await nodesOf(t, ['n1']);
  const keys: string[] = [];
  const checkAndWrite = async (build: Build): Promise<void> => {
    await nodes.start(build, ['n1']);
    const client = nodes.client(build);
    for (const key of keys) assert.ok(await client.get(key), key);
    keys.push(`key ${keys.length}`);
    await client.put(keys.at(-1)!, 1);
  };
  /** The release leaves this if it fails to start on a full disk. So may an interrupted copy. */
  const stopAndTruncate = async (): Promise<void> => {
    await nodes.stop('SIGTERM');
    const directory = join(nodes.directory('n1'), 'log');
    const segments = fs.readdirSync(directory).filter((name) => name.endsWith('.log'));
    const path = join(directory, segments.sort().at(-1)!);
    fs.truncateSync(path, alignUp(fs.readFileSync(path).lastIndexOf('CLOG')));
  };

  for (const build of [old, TODAY, old]) {
    await checkAndWrite(build);
    await nodes.stop('SIGKILL');
  }
  await checkAndWrite(TODAY);
  await stopAndTruncate();
  await checkAndWrite(TODAY);

  const { code, err } = await nodes.cairn(TODAY, ['cluster', 'upgrade', '--yes']);
  assert.equal(code, 0, err);
  await stopAndTruncate();
  const refused = await nodes.failToStart(TODAY, 'n1');
  assert.match(refused.out + refused.err, /newest segment of the log, found only its first .*cairn salvage/);
}
