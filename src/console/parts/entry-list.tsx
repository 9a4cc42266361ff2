import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { CodeDialog, type Action } from '../code/code-dialog.js';
import { change, place } from '../state/address.js';
import type { Polled } from '../state/poll.js';
import { Button } from './button.js';
import { Icon } from './icons.js';
import { shortcuts } from './shortcuts.js';
import { Empty, Failure, Loading } from './states.js';
import { count } from './text.js';
import { VirtualList } from './virtual-list.js';

interface EntryListProps<T> {
  /** What one entry is: `user`. */
  readonly noun: string;
  readonly entries: Polled<readonly T[]>;
  readonly idOf: (entry: T) => string;
  /** The text that the filter searches. */
  readonly textOf: (entry: T) => string;
  readonly render: (entry: T) => JSX.Element;
  /** Shown while there is no entry. */
  readonly empty: JSX.Element;
  /** Why no entry can be added. */
  readonly blocked: string | null;
  readonly onNew: () => void;
  readonly code: () => readonly Action[];
}

const ROW_PX = 54;

/** Users, roles, tokens or schemas, in any number. The filter is a part of the address. */
export function EntryList<T>(props: EntryListProps<T>): JSX.Element {
  const { noun, entries, idOf, textOf, render, empty, blocked, onNew, code } = props;
  const { value: all, error, again } = entries;
  const { filter = '' } = place.value;
  const [isCode, setCode] = useState(false);
  const input = useRef<HTMLInputElement>(null);
  const shown = useMemo(
    () => (all ?? []).filter((entry) => textOf(entry).toLowerCase().includes(filter.toLowerCase())),
    [all, filter],
  );
  useEffect(
    () =>
      shortcuts({ '/': () => input.current?.select(), n: () => blocked === null && onNew(), c: () => setCode(true) }),
    [blocked],
  );
  const setFilter = (text: string): void => change({ filter: text === '' ? undefined : text }, 'replace');
  return (
    <section class="card entries" aria-label={`All ${noun}s`}>
      <header class="card-bar">
        <label class="search">
          <Icon name="search" />
          <input
            ref={input}
            type="search"
            placeholder="Filter"
            aria-label={`Filter the ${noun}s`}
            aria-keyshortcuts="/"
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            value={filter}
            onInput={(event) => setFilter(event.currentTarget.value)}
            onKeyDown={(event) => {
              if (event.key !== 'Escape') return;
              setFilter('');
              event.currentTarget.blur();
            }}
          />
          <kbd aria-hidden="true">/</kbd>
        </label>
        <span class="count" role="status">
          {all !== null && `${filter === '' ? '' : `${shown.length} of `}${count(all.length, noun)}`}
        </span>
        <div class="actions">
          <Button kind="primary" icon="plus" title={`New ${noun} (n)`} blocked={blocked} onClick={onNew}>
            New {noun}
          </Button>
          <Button
            kind="quiet"
            icon="code"
            label="Copy as curl, TypeScript or command (c)"
            onClick={() => setCode(true)}
          />
        </div>
      </header>
      {error !== null && <Failure error={error} onRetry={again} isSmall={all !== null} />}
      {all === null ? (
        error === null && <Loading what={`the ${noun}s`} />
      ) : all.length === 0 ? (
        empty
      ) : shown.length === 0 ? (
        <Empty icon="search" title={`No ${noun} matches the filter`} />
      ) : (
        <VirtualList
          key={filter}
          items={shown}
          rowPx={ROW_PX}
          attributes={{ role: 'list', 'aria-label': `${noun}s` }}
          render={(entry, i) => (
            <div key={idOf(entry)} role="listitem" class="entry" aria-posinset={i + 1} aria-setsize={shown.length}>
              {render(entry)}
            </div>
          )}
        />
      )}
      {isCode && <CodeDialog actions={code()} onClose={() => setCode(false)} />}
    </section>
  );
}

interface EntryProps {
  readonly name: string;
  /** Where the name leads. */
  readonly address?: string;
  readonly label?: ComponentChildren;
  readonly detail: string;
  /** Buttons. */
  readonly children?: ComponentChildren;
}

export function Entry({ name, address, label, detail, children }: EntryProps): JSX.Element {
  return (
    <>
      <div class="entry-text">
        <div class="entry-name">
          {address === undefined ? (
            <span title={name}>{name}</span>
          ) : (
            <a href={address} title={name}>
              {name}
            </a>
          )}
          {label}
        </div>
        <p class="note" title={detail}>
          {detail}
        </p>
      </div>
      <div class="actions">{children}</div>
    </>
  );
}
