import type { JSX } from 'preact';
import type { NodeSplitProgress, PlannedSplitJson, SplitJson } from '../../base/split-json.ts';
import * as calls from '../../client/management/calls.ts';
import { copiedPercent, describeSplit } from '../../client/management/split-text.ts';
import { Card } from '../parts/card.tsx';
import { bytes, capitalized } from '../parts/text.ts';
import { usePolledCall } from '../state/poll.ts';

const EVERY_MS = 1_500;

export function PlannedSplit({ plan }: { readonly plan: PlannedSplitJson }): JSX.Element {
  const parts = capitalized(plan.message).split('`');
  return (
    <Card name="split" title="Split of the partitions">
      <p class="note">{parts.map((part, i) => (i % 2 === 0 ? part : <code key={part}>{part}</code>))}.</p>
    </Card>
  );
}

/** The split in progress. Only this card asks all nodes for their progress. */
export function SplitState({ split }: { readonly split: SplitJson }): JSX.Element {
  const nodes = usePolledCall(calls.getSplit, EVERY_MS).value?.nodes ?? [];
  return (
    <Card name="split" title="Split of the partitions">
      <p class={split.problem === undefined ? 'note' : 'note warning'}>{capitalized(describeSplit(split))}.</p>
      {split.stage === 'copying' && nodes.map((node) => <NodeCopy key={node.id} node={node} />)}
    </Card>
  );
}

function NodeCopy({ node }: { readonly node: NodeSplitProgress }): JSX.Element {
  const { id, state, copiedBytes, totalBytes, problem } = node;
  const text = state === 'copying' ? `${bytes(copiedBytes)} of ${bytes(totalBytes)}` : state.replaceAll('_', ' ');
  return (
    <p class="note node-copy">
      <progress value={copiedPercent([node])} max={100} aria-label={`Copy on ${id}`} />
      {id}: {problem ?? text}
    </p>
  );
}
