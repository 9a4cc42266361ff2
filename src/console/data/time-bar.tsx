import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { revisionAt, timeMsOf } from '../api/cluster-time.ts';
import { Button } from '../parts/button.tsx';
import { ago, clockTime, duration } from '../parts/text.ts';
import { change } from '../state/address.ts';
import { useNow } from '../state/use-now.ts';
import type { Activity } from './activity.ts';
import { momentAfter, momentBefore, type Mark } from './time-steps.ts';
import { WatchLabel } from './watch-label.tsx';

const BARS = 120;

const EMPTY_MS = 600_000;
const SHORTEST_MS = 60_000;

/** The history of what is open. Moving the slider shows the data as it was. */
export function TimeBar({
  activity,
  at,
}: {
  readonly activity: Activity;
  readonly at: number | undefined;
}): JSX.Element {
  const now = useNow();
  const begin = activity.begin.value;
  const marks = activity.marks.value;
  const from = beginOf(begin, marks, now);
  const span = Math.max(1, now - from);
  const shownAt = at === undefined ? now : timeMsOf(at);
  const bars = useMemo(() => heights(marks, from, span), [marks, Math.floor(now / 5_000), begin]);
  const hasEarlier = marks[0] !== undefined && marks[0].revision <= (at ?? Infinity);
  const gap = activity.gap.value;
  const percent = (revision: number): number => Math.min(100, Math.max(0, ((timeMsOf(revision) - from) / span) * 100));
  const isGone = at !== undefined && begin !== null && at < begin;

  const slide = (value: number): void => {
    // The last step of the slider is the present.
    if (value >= now - span / 400) change({ at: undefined }, 'replace');
    else change({ at: Math.max(revisionAt(value), begin ?? 0) }, 'replace');
  };

  return (
    <section class={`time-bar${at === undefined ? '' : ' past'}`} aria-label="Time">
      <div class="time-steps">
        <Button
          icon="previous"
          label="Before the previous change"
          blocked={hasEarlier ? null : 'There is no earlier change in the history'}
          onClick={() => change({ at: momentBefore(marks, at)! }, 'replace')}
        />
        <Button
          icon="next"
          label="After the next change"
          blocked={at === undefined ? 'You are viewing the current data' : null}
          onClick={() => change({ at: momentAfter(marks, at!) }, 'replace')}
        />
      </div>
      <div class="time-track">
        <div class="time-marks" aria-hidden="true">
          {gap !== null && (
            <span
              title="This period has too many changes to mark them all on the time line"
              style={{ left: `${percent(gap.from)}%`, width: `${percent(gap.to) - percent(gap.from)}%` }}
            />
          )}
          {bars.map(
            (height, i) => height > 0 && <i key={i} style={{ left: `${(i / BARS) * 100}%`, height: `${height}%` }} />,
          )}
        </div>
        <input
          type="range"
          min={from}
          max={now}
          step={Math.max(250, Math.round(span / 2_400))}
          value={shownAt}
          aria-label="Show the data as it was"
          aria-valuetext={at === undefined ? 'now' : `${clockTime(shownAt)}, ${ago(shownAt, now)}`}
          onInput={(event) => slide(Number(event.currentTarget.value))}
        />
        <div class="time-scale" aria-hidden="true">
          <span>{duration(span)} ago</span>
          <span>now</span>
        </div>
      </div>
      <div class="time-shown">
        {at === undefined ? (
          <WatchLabel state={activity.state.value} />
        ) : (
          <>
            <strong>{clockTime(shownAt)}</strong>
            <span>{isGone ? 'not in the history' : ago(shownAt, now)}</span>
            <Button onClick={() => change({ at: undefined })}>Back to now</Button>
          </>
        )}
      </div>
    </section>
  );
}

/** If the cluster has discarded no history yet, the time line starts shortly before the first change. */
function beginOf(begin: number | null, marks: readonly Mark[], now: number): number {
  if (begin !== null && begin > 1) return timeMsOf(begin);
  const first = marks[0] === undefined ? now - EMPTY_MS : timeMsOf(marks[0].revision);
  return Math.min(now - SHORTEST_MS, first - (now - first) / 20);
}

/** How much has happened in each part of the time, from 0 to 100. */
function heights(marks: readonly Mark[], from: number, span: number): number[] {
  const numbers = Array.from({ length: BARS }, () => 0);
  for (const { revision } of marks) {
    const bar = Math.floor(((timeMsOf(revision) - from) / span) * BARS);
    if (bar >= 0 && bar < BARS) numbers[bar]!++;
  }
  const most = Math.max(1, ...numbers);
  return numbers.map((number) => (number === 0 ? 0 : 30 + 70 * (Math.log1p(number) / Math.log1p(most))));
}
