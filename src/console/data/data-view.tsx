import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { Button } from '../parts/button.tsx';
import { Search } from '../parts/search.tsx';
import { shortcuts } from '../parts/shortcuts.ts';
import { change, route } from '../state/address.ts';
import { useBlocked } from '../state/session.ts';
import { followActivity } from './activity.ts';
import { KeyPane } from './key-pane.tsx';
import { NewKeyDialog } from './new-key-dialog.tsx';
import { PrefixPane } from './prefix-pane.tsx';
import { TimeBar } from './time-bar.tsx';
import { refreshTree } from './tree.ts';
import { TreeView } from './tree-view.tsx';

const TYPING_MS = 150;

export function DataView(): JSX.Element {
  const { key, prefix = '', at, tab, find = '' } = route.value;
  const isBrowsing = key === undefined && route.value.prefix === undefined;
  const [isNew, setNew] = useState(false);
  const blocked = useBlocked('write', { prefix });
  const activity = useMemo(() => followActivity(key === undefined ? { prefix } : { key }), [key, prefix]);
  useEffect(() => () => activity.stop(), [activity]);
  useEffect(
    () =>
      shortcuts({
        n: () => blocked === null && setNew(true),
        r: () => void refreshTree(),
        t: () => document.getElementById('tree')?.focus(),
        Escape: () => (key === undefined ? change({ at: undefined }) : change({ key: undefined })),
      }),
    [key, blocked],
  );
  return (
    <main class={`data-view${isBrowsing ? ' browsing' : ''}`}>
      <nav class="side" aria-label="Keys">
        <h1 class="hidden">Keys</h1>
        <div class="side-head">
          <Search
            label="Find keys by prefix"
            placeholder="Find by prefix"
            value={find}
            delayMs={TYPING_MS}
            resultsId="tree"
            onSearch={(text) => change({ find: text }, 'replace')}
          />
          <Button kind="plain" icon="plus" label="New key (n)" blocked={blocked} onClick={() => setNew(true)} />
        </div>
        <TreeView />
      </nav>
      <div class="main">
        {key === undefined ? (
          <PrefixPane key={prefix} prefix={prefix} at={at} tab={tab} activity={activity} />
        ) : (
          <KeyPane key={key} name={key} at={at} activity={activity} />
        )}
        <TimeBar activity={activity} at={at} />
      </div>
      {isNew && <NewKeyDialog prefix={prefix} onClose={() => setNew(false)} />}
    </main>
  );
}
