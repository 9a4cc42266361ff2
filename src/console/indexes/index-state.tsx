import type { JSX } from 'preact';
import type { IndexJson } from '../../base/query-json.js';
import { count } from '../parts/text.js';

export function IndexState({ index }: { readonly index: IndexJson }): JSX.Element {
  const { name, state, readyPartitions, partitions } = index;
  if (state === 'ready') return <span class="label good">ready</span>;
  return (
    <span class="build">
      <span class="label moving">building</span>
      <progress value={readyPartitions} max={partitions} aria-label={`Build of ${name}`} />
      <span class="count">
        {readyPartitions} of {count(partitions, 'partition')}
      </span>
    </span>
  );
}
