import type { JSX } from 'preact';
import { useCallback, useEffect, useState } from 'preact/hooks';
import { Icon } from '../parts/icons.tsx';
import { describedError, Empty } from '../parts/states.tsx';
import { shortNumber, visible } from '../parts/text.ts';
import { VirtualList } from '../parts/virtual-list.tsx';
import { SchemaMark } from '../schemas/schema-mark.tsx';
import { change, route } from '../state/address.ts';
import { hasDraft } from './open-key.ts';
import { nameOf } from './grouping.ts';
import {
  countOf,
  loadLevel,
  momentNumber,
  readings,
  refreshTree,
  retryLevel,
  root,
  rows,
  setOpen,
  wantCount,
  type Row,
} from './tree.ts';

const ROW_PX = 28;
const REFRESH_MS = 10_000;
const PAGE_ROWS = 15;

export function TreeView(): JSX.Element {
  const shown = rows.value;
  const selected = route.value.key ?? route.value.prefix;
  const [active, setActive] = useState(-1);

  useEffect(() => {
    if (selected === undefined) return;
    const index = rows.peek().findIndex((row) => row.kind === 'entry' && nameOf(row.entry) === selected);
    if (index !== -1) setActive(index);
  }, [selected, shown.length]);
  useEffect(() => {
    const timer = setInterval(() => {
      if (!document.hidden && route.peek().at === undefined) void refreshTree();
    }, REFRESH_MS);
    return () => clearInterval(timer);
  }, []);

  const onKeyDown = useCallback(
    (event: KeyboardEvent) => {
      const row = shown[active];
      const last = shown.length - 1;
      const moves: Readonly<Record<string, () => void>> = {
        ArrowDown: () => setActive(Math.min(last, active + 1)),
        ArrowUp: () => setActive(Math.max(0, active - 1)),
        PageDown: () => setActive(Math.min(last, active + PAGE_ROWS)),
        PageUp: () => setActive(Math.max(0, active - PAGE_ROWS)),
        Home: () => setActive(0),
        End: () => setActive(last),
        ArrowRight: () => {
          if (row?.kind !== 'entry' || row.entry.kind !== 'group') return;
          if (row.isOpen) setActive(Math.min(last, active + 1));
          else setOpen(row.entry.prefix, true);
        },
        ArrowLeft: () => {
          if (row === undefined) return;
          if (row.kind === 'entry' && row.isOpen) setOpen(nameOf(row.entry), false);
          else
            setActive(
              Math.max(
                0,
                shown.findLastIndex((one, i) => i < active && one.depth < row.depth),
              ),
            );
        },
        Enter: () => activate(row),
        ' ': () => activate(row),
      };
      const move = event.ctrlKey || event.metaKey || event.altKey ? undefined : moves[event.key];
      if (move === undefined) return;
      event.preventDefault();
      move();
    },
    [shown, active],
  );

  if (shown.length === 0) {
    return (
      <Empty icon="search" title={root.value === '' ? 'No keys yet' : 'No key has this prefix'}>
        {root.value !== '' && <p>The search matches key prefixes, and is case-sensitive.</p>}
      </Empty>
    );
  }
  return (
    <VirtualList
      items={shown}
      rowPx={ROW_PX}
      active={active}
      look="tree"
      attributes={{
        role: 'tree',
        'aria-label': 'Keys',
        tabIndex: 0,
        id: 'tree',
        onKeyDown,
        onFocus: () => setActive((last) => Math.max(0, last)),
        ...(active >= 0 && active < shown.length ? { 'aria-activedescendant': `row-${active}` } : {}),
      }}
      render={(row, i) => (
        <TreeRow
          key={idOf(row)}
          row={row}
          index={i}
          isActive={i === active}
          selected={selected}
          onPick={() => setActive(i)}
        />
      )}
    />
  );
}

function idOf(row: Row): string {
  return row.kind === 'entry' ? nameOf(row.entry) : `${row.kind}\0${row.prefix}`;
}

function activate(row: Row | undefined): void {
  if (row === undefined) return;
  if (row.kind === 'failed') retryLevel(row.prefix);
  if (row.kind !== 'entry') return;
  const { entry } = row;
  if (entry.kind === 'key') {
    change({ key: entry.key, tab: undefined });
    return;
  }
  const isSelected = route.peek().key === undefined && route.peek().prefix === entry.prefix;
  setOpen(entry.prefix, !row.isOpen || !isSelected);
  change({ key: undefined, prefix: entry.prefix });
}

interface TreeRowProps {
  readonly row: Row;
  readonly index: number;
  readonly isActive: boolean;
  readonly selected: string | undefined;
  readonly onPick: () => void;
}

function TreeRow({ row, index, isActive, selected, onPick }: TreeRowProps): JSX.Element {
  const common = {
    role: 'treeitem' as const,
    id: `row-${index}`,
    'aria-level': row.depth + 1,
    style: { paddingInlineStart: `${10 + row.depth * 14}px` },
  };
  const look = isActive ? ' active' : '';
  const prefix = row.kind === 'missing' ? row.prefix : null;
  const from = row.kind === 'missing' ? row.from : '';
  const moment = momentNumber.value;
  useEffect(() => {
    if (prefix !== null) void loadLevel(prefix, from);
  }, [prefix, from, moment]);

  if (row.kind === 'missing') {
    return (
      <div {...common} class={`tree-row faint${look}`} aria-label="Loading more keys">
        <span class="skeleton" />
      </div>
    );
  }
  if (row.kind === 'failed') {
    return (
      <div {...common} class={`tree-row failed${look}`} onClick={() => retryLevel(row.prefix)}>
        <Icon name="warning" />
        <span class="name" title={describedError(row.error).text}>
          {describedError(row.error).title}. Try again
        </span>
      </div>
    );
  }
  const name = nameOf(row.entry);
  const isSelected = name === selected;
  const isGroup = row.entry.kind === 'group';
  return (
    <div
      {...common}
      class={`tree-row${look}${isSelected ? ' selected' : ''}`}
      aria-selected={isSelected}
      {...(isGroup ? { 'aria-expanded': row.isOpen } : {})}
      onClick={() => {
        onPick();
        activate(row);
      }}
    >
      {isGroup ? (
        <span
          class={`twist${row.isOpen ? ' open' : ''}`}
          onClick={(event) => {
            event.stopPropagation();
            onPick();
            setOpen(name, !row.isOpen);
          }}
        >
          <Icon name="chevron" size={12} />
        </span>
      ) : (
        <span class="leaf" />
      )}
      <span class="name">{visible(row.depth === 0 ? name : name.slice(row.parent.length))}</span>
      {hasDraft(name) && <span class="draft" title="Not saved" />}
      <SchemaMark name={name} />
      {isGroup && <GroupCount prefix={name} />}
    </div>
  );
}

function GroupCount({ prefix }: { readonly prefix: string }): JSX.Element {
  const number = countOf(prefix);
  useEffect(() => wantCount(prefix), [prefix, readings.value, momentNumber.value]);
  return <span class="count">{number === undefined ? '' : shortNumber(number)}</span>;
}
