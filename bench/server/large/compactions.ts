import { setTimeout as sleep } from 'node:timers/promises';
import { metric, type CairnNode } from '../../runner/cairn-node.ts';
import { shuffledIds } from './documents.ts';
import { cairnStore, LARGE_BATCHES, load } from './stores.ts';

/** This many keys fill half a memtable. */
const OVERWRITE_STEP = 100_000;
const MAX_OVERWRITES = 2_000_000;
const POLL_MS = 250;

async function isCompacting(node: CairnNode): Promise<boolean> {
  return (await metric(node, 'cairn_compaction_running')) > 0;
}

/** Overwrites keys until a compaction runs. A manual compaction would leave an unusually tidy tree. */
export async function provokeCompactions(node: CairnNode, keys: number): Promise<void> {
  const ids = shuffledIds(keys).subarray(0, MAX_OVERWRITES);
  for (let first = 0; first < ids.length && !(await isCompacting(node)); first += OVERWRITE_STEP) {
    await load(cairnStore(node), ids.subarray(first, first + OVERWRITE_STEP), LARGE_BATCHES);
  }
}

/** Resolves with the share of the next `seconds` in which a compaction runs. */
export async function compactingShare(node: CairnNode, seconds: number): Promise<number> {
  const samples: boolean[] = [];
  for (const endMs = performance.now() + seconds * 1000; performance.now() < endMs; await sleep(POLL_MS))
    samples.push(await isCompacting(node));
  return samples.filter(Boolean).length / samples.length;
}
