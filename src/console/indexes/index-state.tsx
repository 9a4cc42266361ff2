import type { JSX } from 'preact';
import type { IndexJson } from '../../base/query-json.ts';
import { count } from '../parts/text.ts';

export function IndexState({ index }: { readonly index: IndexJson }): JSX.Element {
  const { name, state, partitions, convertedPartitions } = index;
  const isConverting = convertedPartitions !== undefined;
  if (state === 'ready' && !isConverting) return <span class="label good">ready</span>;
  const readyPartitions = convertedPartitions ?? index.readyPartitions;
  return (
    <span class="build">
      <span class="label moving">{isConverting ? 'converting' : 'building'}</span>
      <progress value={readyPartitions} max={partitions} aria-label={`Build of ${name}`} />
      <span class="count">
        {readyPartitions} of {count(partitions, 'partition')}
      </span>
    </span>
  );
}
