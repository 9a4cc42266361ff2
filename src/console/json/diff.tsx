import { diffArrays } from 'diff';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { indented } from './text.ts';

interface Line {
  readonly mark: '+' | '-' | ' ' | '…';
  readonly text: string;
}

const CONTEXT_LINES = 3;
/** To hide fewer would save no space. */
const MIN_HIDDEN = 10;
const MAX_LINES = 2_000;
/** Large texts with little in common could take minutes. */
const TIMEOUT_MS = 1_000;

/** The changed lines with some around them. Null: the texts are too different to compare. */
export function changedLines(before: string, after: string): Line[] | null {
  const changes = diffArrays(before.split('\n'), after.split('\n'), { timeout: TIMEOUT_MS });
  if (changes === undefined) return null;
  return changes.flatMap(({ value, added, removed }, i): Line[] => {
    if (added || removed) return value.map((text) => ({ mark: added ? '+' : '-', text }));
    const head = i === 0 ? 0 : CONTEXT_LINES;
    const tail = i === changes.length - 1 ? 0 : CONTEXT_LINES;
    const same = value.map((text): Line => ({ mark: ' ', text }));
    if (value.length < head + tail + MIN_HIDDEN) return same;
    const folded: Line = { mark: '…', text: `${value.length - head - tail} lines are the same` };
    return [...same.slice(0, head), folded, ...same.slice(value.length - tail)];
  });
}

interface DiffProps {
  /** JSON or another text; null: no value. */
  readonly before: string | null;
  readonly after: string | null;
  readonly isJson: boolean;
  readonly label: string;
}

export function Diff({ before, after, isJson, label }: DiffProps): JSX.Element {
  const lines = useMemo(() => changedLines(shown(before, isJson), shown(after, isJson)), [before, after, isJson]);
  if (lines === null) return <p class="note">The two values are too different to compare line by line.</p>;
  if (lines.every(({ mark }) => mark === ' ' || mark === '…')) return <p class="note">Both values are the same.</p>;
  return (
    <div class="diff" role="region" aria-label={label} tabIndex={0}>
      {lines.slice(0, MAX_LINES).map(({ mark, text }, i) => (
        <div key={i} class={mark === '+' ? 'added' : mark === '-' ? 'removed' : mark === '…' ? 'folded' : ''}>
          <span class="mark">{mark}</span>
          <span class="hidden">{mark === '+' ? 'added: ' : mark === '-' ? 'removed: ' : ''}</span>
          {text}
        </div>
      ))}
      {lines.length > MAX_LINES && <div class="folded">… {lines.length - MAX_LINES} more lines</div>}
    </div>
  );
}

function shown(text: string | null, isJson: boolean): string {
  if (text === null) return '(no value)';
  return isJson ? indented(text) : text;
}
