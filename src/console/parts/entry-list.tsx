import { signal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useMemo } from 'preact/hooks';
import { CodeButton, type Action } from '../code/code-button.tsx';
import { change, route } from '../state/address.ts';
import type { Polled } from '../state/poll.ts';
import { Button } from './button.tsx';
import { Search } from './search.tsx';
import { shortcuts } from './shortcuts.ts';
import { Empty, Failure, Loading } from './states.tsx';
import { count } from './text.ts';
import { VirtualList } from './virtual-list.tsx';

interface EntryListProps<T> {
  /** What one entry is: `user`. */
  readonly noun: string;
  readonly plural?: string;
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

/** admin.css has the same heights and width. */
const [ROW_PX, PHONE_ROW_PX] = [54, 94];
const PHONE = matchMedia('(max-width: 720px)');
const isPhone = signal(PHONE.matches);
PHONE.addEventListener('change', ({ matches }) => (isPhone.value = matches));

/** Users, roles, tokens, schemas or indexes, in any number. The filter is a part of the address. */
export function EntryList<T>(props: EntryListProps<T>): JSX.Element {
  const { noun, plural = `${noun}s`, entries, idOf, textOf, render, empty, blocked, onNew, code } = props;
  const { value: all, error, again } = entries;
  const { filter = '' } = route.value;

  const shown = useMemo(
    () => (all ?? []).filter((entry) => textOf(entry).toLowerCase().includes(filter.toLowerCase())),
    [all, filter],
  );
  useEffect(() => shortcuts({ n: () => blocked === null && onNew() }), [blocked]);

  return (
    <section class="card entries" aria-label={`All ${plural}`}>
      <header class="card-bar">
        <Search
          label={`Filter the ${plural}`}
          placeholder="Filter"
          value={filter}
          onSearch={(text) => change({ filter: text }, 'replace')}
        />
        <span class="count" role="status">
          {all !== null && `${filter === '' ? '' : `${shown.length} of `}${count(all.length, noun, plural)}`}
        </span>
        <div class="actions">
          <Button kind="primary" icon="plus" title={`New ${noun} (n)`} blocked={blocked} onClick={onNew}>
            New {noun}
          </Button>
          <CodeButton actions={code} />
        </div>
      </header>
      {error !== null && <Failure error={error} onRetry={again} isSmall={all !== null} />}
      {all === null ? (
        error === null && <Loading what={`the ${plural}`} />
      ) : all.length === 0 ? (
        empty
      ) : shown.length === 0 ? (
        <Empty icon="search" title={`No ${noun} matches the filter`} />
      ) : (
        <VirtualList
          key={filter}
          items={shown}
          rowPx={isPhone.value ? PHONE_ROW_PX : ROW_PX}
          attributes={{ role: 'list', 'aria-label': plural }}
          render={(entry, i) => (
            <div key={idOf(entry)} role="listitem" class="entry" aria-posinset={i + 1} aria-setsize={shown.length}>
              {render(entry)}
            </div>
          )}
        />
      )}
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
