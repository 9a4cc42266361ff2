import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionToMs } from '../../../src/base/times.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { startInProcess } from '../../integration/node-in-process.ts';
import { runCli } from '../run-cli.ts';

test('the time that log prints names its version, for each command and over HTTP', async (t) => {
  const node = await startInProcess(temporaryDirectory(t), ['--partitions', '4']);
  afterwards(t, () => node.stop());
  const cairn = async (...words: readonly string[]): Promise<string> => {
    const { code, out, err } = await runCli([...words, '--endpoints', `127.0.0.1:${node.clientPort}`]);
    assert.equal(code, 0, err);
    return out;
  };
  const http = async (path: string): Promise<string> => {
    const headers = { connection: 'close' };
    return (await fetch(`http://127.0.0.1:${node.httpPort}/api/v1/kv/${path}`, { headers })).text();
  };
  for (const value of ['"older"', '"good"', '"mistake"']) {
    const revision = Number(await cairn('put', 'a', value, '-o', 'raw'));
    await until('the next millisecond', () => Date.now() > revisionToMs(revision));
  }
  const [mistake = '', good = '', older = ''] = (await cairn('log', 'a')).match(/^\d\S+/gm)!;
  assert.match(await http(`a?at=${good}`), /"good"/);
  assert.match(await http(`range?prefix=a&at=${good}`), /"good"/);
  assert.match(await http(`a?at=${new Date().toISOString()}`), /"mistake"/);
  assert.match(await cairn('get', 'a', '--at', good), /"good"/);
  assert.match(await cairn('get', 'a', '--at', 'now'), /"mistake"/);
  assert.match(await cairn('range', '--at', good), /"good"/);
  assert.match(await cairn('diff', 'a', good, mistake), /^- *"good"\n\+ *"mistake"\n/m);
  assert.equal(await cairn('watch', '--since', older, '--until', good, '-o', 'raw'), '"good"\n');
  await cairn('restore', 'a', '--at', good);
  assert.match(await cairn('get', 'a'), /"good"/);
});
