import { computed } from '@preact/signals';
import type { IndexList } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { send } from '../api/request.ts';
import { poller } from '../state/poll.ts';

const EVERY_MS = 15_000;
const WHILE_BUILDING_MS = 500;

const list = poller<IndexList>((signal) => send(calls.listIndexes, { signal }), pauseMs);

export const { error: indexesError, follow: followIndexes, refresh: readIndexesAgain } = list;
export const currentIndexes = computed(() => list.value.value?.items ?? null);

function pauseMs(error: unknown): number {
  const isBuilding =
    currentIndexes.peek()?.some((index) => index.state === 'building' || 'convertedPartitions' in index) === true;
  return isBuilding && error === null ? WHILE_BUILDING_MS : EVERY_MS;
}
