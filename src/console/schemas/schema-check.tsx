import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { SchemaReport } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { send } from '../api/request.ts';
import { violationText } from '../api/schemas.ts';
import { Button } from '../parts/button.tsx';
import { Failure } from '../parts/states.tsx';
import { count, visible } from '../parts/text.ts';
import { addressOf } from '../state/address.ts';
import { useMissingRight } from '../state/session.ts';

interface SchemaCheckProps {
  readonly prefix: string;
  /** The schema in the editor, saved or not. */
  readonly text: string;
  readonly blocked: string | null;
}

const MAX_VIOLATIONS = 5;

/** Lists the stored values that do not fit. It changes nothing, so it works in read-only mode. */
export function SchemaCheck({ prefix, text, blocked }: SchemaCheckProps): JSX.Element {
  const [running, setRunning] = useState<AbortController | null>(null);
  const [found, setFound] = useState<{ readonly text: string; readonly trial: SchemaReport } | null>(null);
  const [error, setError] = useState<unknown>(null);
  const notAdmin = useMissingRight('admin');
  const notReader = useMissingRight('read', { prefix });
  useEffect(() => () => running?.abort(), [running]);
  const check = async (): Promise<void> => {
    const stopped = new AbortController();
    setRunning(stopped);
    setFound(null);
    setError(null);
    try {
      setFound({ text, trial: await send(calls.checkSchema(prefix, text), { signal: stopped.signal, isRead: true }) });
    } catch (thrown) {
      if (stopped.signal.aborted) return;
      setError(thrown);
    }
    setRunning(null);
  };
  return (
    <section class="card" aria-labelledby="check-title">
      <header class="card-bar">
        <h2 id="check-title">Stored values</h2>
        <div class="actions">
          {running !== null && <Button onClick={() => setRunning(null)}>Stop</Button>}
          <Button
            icon="check"
            isBusy={running !== null}
            blocked={notAdmin ?? notReader ?? blocked}
            onClick={() => void check()}
          >
            Check them
          </Button>
        </div>
      </header>
      {error !== null && <Failure error={error} isSmall />}
      <p class="note" role="status">
        {running !== null
          ? 'Checking…'
          : found === null
            ? 'Find the values that do not fit the schema in the editor. This changes nothing.'
            : summaryOf(found.trial, found.text !== text)}
      </p>
      {found !== null && found.trial.items.length > 0 && (
        <ul class="misfits" aria-label="Values that do not fit">
          {found.trial.items.map(({ key, keyBase64, violations }) => (
            <li key={key ?? keyBase64}>
              {key === undefined ? (
                `base64: ${keyBase64}`
              ) : (
                <a href={addressOf({ view: 'data', key })}>{visible(key)}</a>
              )}
              {violations.slice(0, MAX_VIOLATIONS).map((violation, i) => (
                <p key={i}>{violationText(violation)}</p>
              ))}
              {violations.length > MAX_VIOLATIONS && <p>and {violations.length - MAX_VIOLATIONS} more</p>}
            </li>
          ))}
        </ul>
      )}
    </section>
  );
}

function summaryOf({ checked, count: misfits, items, unchecked = [] }: SchemaReport, isOutdated: boolean): string {
  const sentences = [
    `${count(checked, 'value')} checked: ${misfits === 0 ? 'all fit' : count(misfits, 'does not fit', 'do not fit')}.`,
  ];
  if (misfits > items.length) sentences.push(`These are the first ${items.length}; “cairn schema check” lists all.`);
  if (unchecked.length > 0) sentences.push(`These keywords are not validated: ${unchecked.join(', ')}.`);
  if (isOutdated) sentences.push('The schema has changed since this check.');
  return sentences.join(' ');
}
