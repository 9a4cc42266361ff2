import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import type { SplitJson, SplitProgress } from '../../../../src/base/split-json.ts';
import { MemoryService } from '../../../database/service/memory-service.ts';
import { startMemoryManagement } from '../../../server/api/management/memory-management.ts';
import { runCli, type Ran } from '../../run-cli.ts';

const DONE: SplitProgress = { partitions: 8, automatic: false, split: null, nodes: [] };
const UNSPLIT: SplitProgress = { ...DONE, partitions: 1 };

function pending(fields: Partial<SplitJson>): SplitProgress {
  const requestedAt = '2026-01-01T00:00:00.000Z';
  return { ...UNSPLIT, split: { partitions: 8, stage: 'copying', isAutomatic: false, requestedAt, ...fields } };
}

/** Runs the command against a node that gives these responses in turn, and checks that all are fetched. */
async function cairn(t: TestContext, words: string, responses: (SplitProgress | CairnError)[]): Promise<Ran> {
  const service = new MemoryService();
  const request = async (): Promise<SplitProgress> => {
    const response = responses.shift()!;
    if (response instanceof CairnError) throw response;
    return response;
  };
  const { port } = await startMemoryManagement(t, {
    service,
    splits: { status: UNSPLIT, hasFixedCount: false, request },
  });
  const ran = await runCli(['cluster', 'split', ...words.split(' '), '--management', `127.0.0.1:${port}`]);
  assert.deepEqual(responses, []);
  return ran;
}

test('the command says why a split waits, and outlasts an interrupted request', async (t) => {
  const { code, out, err } = await cairn(t, '--partitions 8 --yes', [
    pending({ stage: 'waiting', problem: 'replicas are moving between nodes' }),
    new CairnError('deadline_exceeded', 'interrupted'),
    DONE,
  ]);
  assert.deepEqual([code, out], [0, '8 partitions\nautomatic splits are off\n']);
  assert.match(err, /cannot be undone.*disk space.*\nthe split into 8 partitions is waiting: replicas are moving/);
});

test('the command announces a planned split', async (t) => {
  const planned = {
    partitions: 4,
    reason: 'nodes',
    message: 'a split will begin',
    beginsAt: '2026-01-01T01:00:00.123Z',
  } as const;
  const { out } = await cairn(t, '--automatic on', [{ ...UNSPLIT, automatic: true, planned }]);
  assert.match(out, /are on\na split will begin\n$/);
});

test('the status and the doctor warn while a split still fits on the disk', async (t) => {
  const space = { neededBytes: 40 * 2 ** 30, freeBytes: 60 * 2 ** 30 };
  const splits = { status: UNSPLIT, hasFixedCount: false, space, request: async () => UNSPLIT };
  const { port } = await startMemoryManagement(t, { splits });
  for (const words of [['cluster', 'status'], ['doctor']]) {
    const { out } = await runCli([...words, '--management', `127.0.0.1:${port}`]);
    assert.match(out, /may soon lack the disk space for a split/);
  }
});

test('the command fails if its split is cancelled or replaced by a smaller split', async (t) => {
  for (const response of [UNSPLIT, pending({ partitions: 2 })]) {
    const { code, err } = await cairn(t, '--partitions 8 --yes', [response]);
    assert.deepEqual([code, /was cancelled/.test(err)], [4, true]);
  }
});

test('without a terminal, a split needs --yes', async (t) => {
  const { code, err } = await cairn(t, '--partitions 8', []);
  assert.deepEqual([code, /pass --yes/.test(err)], [2, true]);
});

test('wrong options change nothing', async (t) => {
  const wrong = [
    '--partitions 6',
    '--partitions 512',
    '--partitions 2 --cancel',
    '--automatic yes',
    '--cancel --no-wait',
  ];
  for (const words of wrong) assert.equal((await cairn(t, words, [])).code, 2, words);
});
