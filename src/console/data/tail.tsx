import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { timeMsOf } from '../api/cluster-time.ts';
import { watchKeys, type Change, type WatchState } from '../api/watch.ts';
import { Button } from '../parts/button.tsx';
import { Empty } from '../parts/states.tsx';
import { clockTime, count, shortNumber, visible } from '../parts/text.ts';
import { VirtualList } from '../parts/virtual-list.tsx';
import { addressOf } from '../state/address.ts';
import { shortcuts } from '../parts/shortcuts.ts';
import { preview } from './key-table.tsx';
import { WatchLabel } from './watch-label.tsx';

const MAX_ROWS = 1_000;
const ROW_PX = 30;
const DRAW_MS = 120;
const RATE_SECONDS = 3;

interface Shown {
  readonly id: number;
  readonly kind: Change['kind'];
  readonly key: string;
  readonly revision: number;
  readonly preview: string;
}

/** Copies a substring. Otherwise it would keep its source string in memory, up to a megabyte for each row. */
function copied(text: string): string {
  return JSON.parse(JSON.stringify(text)) as string;
}

/** Shows changes as they happen, the newest first. */
export function Tail({ prefix }: { readonly prefix: string }): JSX.Element {
  const [rows, setRows] = useState<readonly Shown[]>([]);
  const [state, setState] = useState<WatchState>('connecting');
  const [isPaused, setPaused] = useState(false);
  const [rate, setRate] = useState(0);
  const [hasGap, setGap] = useState(false);
  const incoming = useRef<Shown[]>([]);
  const total = useRef(0);
  const isHeld = useRef(false);
  isHeld.current = isPaused;

  useEffect(() => {
    setRows([]);
    total.current = 0;
    const stop = watchKeys(
      { prefix },
      {},
      {
        onChange({ kind, item }) {
          const { key, revision } = item;
          incoming.current.push({ id: ++total.current, kind, key, revision, preview: copied(preview(item)) });
          // While it is paused, only the newest are kept.
          if (incoming.current.length > 2 * MAX_ROWS) incoming.current = incoming.current.slice(-MAX_ROWS);
        },
        onState: setState,
        onGap: () => setGap(true),
      },
    );
    const drawing = setInterval(() => {
      if (isHeld.current || incoming.current.length === 0) return;
      const fresh = incoming.current.reverse();
      incoming.current = [];
      setRows((last) => [...fresh, ...last].slice(0, MAX_ROWS));
    }, DRAW_MS);
    let before = 0;
    const measuring = setInterval(() => {
      setRate((total.current - before) / RATE_SECONDS);
      before = total.current;
    }, RATE_SECONDS * 1_000);
    return () => {
      stop();
      clearInterval(drawing);
      clearInterval(measuring);
      incoming.current = [];
    };
  }, [prefix]);
  useEffect(() => shortcuts({ p: () => setPaused((last) => !last) }), []);

  return (
    <div class="tail">
      <div class="tail-bar">
        <span role="status">
          <WatchLabel state={isPaused ? 'paused' : state} />
        </span>
        <span>{rate >= 10 ? `${shortNumber(Math.round(rate))} changes/s` : count(total.current, 'change')}</span>
        {hasGap && (
          <span class="warning">Some changes are missing from this list: the connection was lost for too long.</span>
        )}
        <span class="spacer" />
        <Button icon={isPaused ? 'play' : 'pause'} title="Pause or resume (p)" onClick={() => setPaused(!isPaused)}>
          {isPaused ? 'Resume' : 'Pause'}
        </Button>
        <Button onClick={() => setRows([])}>Clear</Button>
      </div>
      {state === 'forbidden' ? (
        <Empty icon="lock" title="You lack the right to read some of these keys">
          <p>Select a prefix in the key tree to follow its changes.</p>
        </Empty>
      ) : state === 'elsewhere' ? (
        <Empty icon="key" title="This edge mirrors only some of the keys">
          <p>Select a prefix in the key tree to follow its changes.</p>
        </Empty>
      ) : rows.length === 0 ? (
        <Empty icon="pulse" title="Waiting for changes">
          <p>Every write, delete and expiry of these keys appears here at once.</p>
        </Empty>
      ) : (
        <VirtualList
          items={rows}
          rowPx={ROW_PX}
          attributes={{ role: 'list', 'aria-label': 'Changes, newest first' }}
          render={({ id, kind, key, revision, preview: beginning }) => (
            <div role="listitem" key={id} class={`tail-row ${kind}`}>
              <time>{clockTime(timeMsOf(revision))}</time>
              <span class="kind">{kind}</span>
              <a href={addressOf({ view: 'data', prefix, key })}>{visible(key)}</a>
              <span class="preview">{beginning}</span>
            </div>
          )}
        />
      )}
    </div>
  );
}
