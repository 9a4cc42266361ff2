import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { setExpiry } from '../api/keys.ts';
import { expirySnippets } from '../code/snippets.ts';
import { Confirm } from '../parts/confirm.tsx';
import { Select } from '../parts/fields.tsx';
import { clockTime, duration } from '../parts/text.ts';
import { useNow } from '../state/use-now.ts';

interface ExpiryDialogProps {
  readonly name: string;
  readonly expiresAtMs: number | null;
  readonly onChanged: () => void;
  readonly onClose: () => void;
}

/** The name of each unit, by its length in seconds. */
const UNITS = { '1': 'seconds', '60': 'minutes', '3600': 'hours', '86400': 'days' };

export function ExpiryDialog({ name, expiresAtMs, onChanged, onClose }: ExpiryDialogProps): JSX.Element {
  const now = useNow();
  const [isNever, setNever] = useState(false);
  const [amount, setAmount] = useState('1');
  const [unit, setUnit] = useState<keyof typeof UNITS>('3600');
  const seconds = isNever ? 0 : Number(amount) * Number(unit);
  const isRight = isNever || (seconds > 0 && Number.isFinite(seconds));
  return (
    <Confirm
      title="When this key expires"
      action="Set expiry"
      blocked={isRight ? null : 'Expected a number above 0'}
      snippets={expirySnippets(name, seconds)}
      onClose={onClose}
      onConfirm={async () => {
        await setExpiry(name, seconds);
        onChanged();
      }}
    >
      <p>
        {expiresAtMs === null
          ? 'This key has no expiry.'
          : `Now it expires in ${duration(expiresAtMs - now)}, at ${clockTime(expiresAtMs)}.`}{' '}
        The value stays as it is.
      </p>
      <fieldset>
        <legend class="hidden">New expiry</legend>
        <label class="choice">
          <input type="radio" name="expiry" checked={!isNever} onChange={() => setNever(false)} />
          <span>Expires in</span>
          <input
            class="short"
            inputMode="decimal"
            aria-label="Amount"
            value={amount}
            onInput={(event) => {
              setAmount(event.currentTarget.value);
              setNever(false);
            }}
          />
          <Select label="Unit" isBare value={unit} options={UNITS} onChange={setUnit} />
        </label>
        <label class="choice">
          <input type="radio" name="expiry" checked={isNever} onChange={() => setNever(true)} />
          <span>Never expires</span>
        </label>
      </fieldset>
    </Confirm>
  );
}
