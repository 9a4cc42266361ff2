import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { Icon } from './icons.tsx';
import { shortcuts } from './shortcuts.ts';

interface SearchProps {
  readonly label: string;
  readonly placeholder: string;
  readonly value: string;
  /** Gets undefined when the field is empty. */
  readonly onSearch: (text: string | undefined) => void;
  /** The search waits for a pause of this length. Meanwhile the field is ahead of `value`. */
  readonly delayMs?: number;
  /** The id of the element that Enter and the down arrow lead to. */
  readonly resultsId?: string;
}

/** The search field of a view. The key `/` leads to it, and Esc clears it. */
export function Search({ label, placeholder, value, onSearch, delayMs, resultsId }: SearchProps): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  const timer = useRef(0);
  useEffect(() => shortcuts({ '/': () => input.current?.select() }), []);
  const search = (text: string, afterMs?: number): void => {
    clearTimeout(timer.current);
    if (afterMs === undefined) onSearch(text || undefined);
    else timer.current = setTimeout(() => search(text), afterMs);
  };
  return (
    <label class="search">
      <Icon name="search" />
      <input
        ref={input}
        type="search"
        placeholder={placeholder}
        aria-label={label}
        aria-keyshortcuts="/"
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        {...(delayMs === undefined ? { value } : { defaultValue: value })}
        onInput={(event) => search(event.currentTarget.value, delayMs)}
        onKeyDown={(event) => {
          if (resultsId !== undefined && (event.key === 'ArrowDown' || event.key === 'Enter')) {
            event.preventDefault();
            document.getElementById(resultsId)?.focus();
          } else if (event.key === 'Escape') {
            event.currentTarget.value = '';
            search('');
            event.currentTarget.blur();
          }
        }}
      />
      <kbd aria-hidden="true">/</kbd>
    </label>
  );
}
