// Describes splits and numbers of partitions, in the same words for the `cairn` command and the console.

import type { NodeSplitProgress, SplitJson, SplitStage } from '../../base/split-json.ts';

const STAGES: Readonly<Record<SplitStage, string>> = {
  waiting: 'is waiting',
  copying: 'is copying the data',
  switching: 'is switching to the new partitions',
};

export function partitionCount(count: number): string {
  return count === 1 ? '1 partition' : `${count} partitions`;
}

/** The beginning of a sentence, such as "2 of 4 partitions have" or "the only partition has". */
export function partitionsHave(count: number, total: number): string {
  if (total === 1) return 'the only partition has';
  return `${count} of ${total} partitions ${count === 1 ? 'has' : 'have'}`;
}

/** Such as "the split into 8 partitions is waiting: node n3 does not respond". */
export function describeSplit({ partitions, stage, isAutomatic, problem }: SplitJson): string {
  const text = `the ${isAutomatic ? 'automatic ' : ''}split into ${partitions} partitions ${STAGES[stage]}`;
  if (problem === undefined) return text;
  return `${text}${stage === 'waiting' ? ':' : ';'} ${problem}`;
}

/** A whole number from 0 to 100. Only tables count, so nodes with all their data in memtables report no bytes. */
export function copiedPercent(nodes: readonly NodeSplitProgress[]): number {
  const totalBytes = nodes.reduce((sum, node) => sum + node.totalBytes, 0);
  const copiedBytes = nodes.reduce((sum, node) => sum + Math.min(node.copiedBytes, node.totalBytes), 0);
  if (totalBytes > 0) return Math.floor((100 * copiedBytes) / totalBytes);
  return nodes.some(({ state }) => state === 'catching_up' || state === 'ready') ? 100 : 0;
}
