import { computed, signal } from '@preact/signals';
import type { MirrorStatusJson } from '../../base/mirror-json.ts';
import * as calls from '../../client/management/calls.ts';
import { poller } from '../state/poll.ts';
import { send } from './request.ts';

const EVERY_MS = 2_000;
/** A source becomes a mirror only by a promotion elsewhere. */
const SOURCE_EVERY_MS = 15_000;

/** The first reads of the page were sent before it knew that they have to be stale. */
export const beganOffline = signal(false);

async function read(stopped: AbortSignal): Promise<MirrorStatusJson> {
  const status = await send(calls.getMirror, { signal: stopped });
  if (currentMirror.peek() === null) beganOffline.value = isCutOff(status);
  return status;
}

function pauseMs(): number {
  const { role, standbys = [], unfencedSource = false } = currentMirror.peek() ?? {};
  return role === 'source' && standbys.length === 0 && !unfencedSource ? SOURCE_EVERY_MS : EVERY_MS;
}

export const { value: currentMirror, follow: followMirror } = poller(read, pauseMs);

function isCutOff(status: MirrorStatusJson | null): boolean {
  return status?.state !== undefined && status.state !== 'following';
}

/** A mirror serves only stale reads while it is offline or copying, because its watermark does not advance. */
export function consistency(): 'stale' | undefined {
  return isCutOff(currentMirror.peek()) ? 'stale' : undefined;
}

/** As text the prefixes compare equal from one answer to the next, so nothing is read again. */
const prefixesText = computed(() => {
  const status = currentMirror.value;
  return JSON.stringify(status?.role === 'edge' ? (status.prefixes ?? null) : null);
});

/** The only prefixes that this node has, or null: it has all keys. */
export const mirroredPrefixes = computed(() => {
  const prefixes = JSON.parse(prefixesText.value) as readonly string[] | null;
  return prefixes?.includes('') === true ? null : prefixes;
});

/** Whether this node has all keys that begin with `prefix`. */
export function isMirrored(prefix: string): boolean {
  return mirroredPrefixes.value?.some((mirrored) => prefix.startsWith(mirrored)) ?? true;
}
