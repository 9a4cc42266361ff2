import type { JSX } from 'preact';
import type { WatchState } from '../api/watch.ts';

const TEXTS = {
  live: 'Live',
  connecting: 'Connecting…',
  paused: 'Paused',
  forbidden: 'No right to watch these keys',
  elsewhere: 'Not on this edge',
};

/** Shows whether changes arrive in real time. */
export function WatchLabel({ state }: { readonly state: WatchState | 'paused' }): JSX.Element {
  return <span class={`live-dot ${state}`}>{TEXTS[state]}</span>;
}
