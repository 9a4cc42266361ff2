import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { IndexDefinitionJson, IndexJson } from '../../base/query-json.ts';
import { createIndexSnippets, deleteIndexSnippets, listIndexesSnippets } from '../code/admin-snippets.ts';
import { Button } from '../parts/button.tsx';
import { Entry, EntryList } from '../parts/entry-list.tsx';
import { PageHead } from '../parts/page-head.tsx';
import { Empty } from '../parts/states.tsx';
import { visible } from '../parts/text.ts';
import { pathListText } from '../query/paths.ts';
import { addressOf } from '../state/address.ts';
import { useBlocked } from '../state/session.ts';
import { currentIndexes, followIndexes, indexesError, readIndexesAgain } from './current-indexes.ts';
import { DeleteIndexDialog, NewIndexDialog } from './index-dialogs.tsx';
import { IndexState } from './index-state.tsx';

export function IndexesView(): JSX.Element {
  const [dialog, setDialog] = useState<'new' | IndexJson | null>(null);
  const blocked = useBlocked('admin');
  const close = (): void => setDialog(null);
  useEffect(followIndexes, []);
  return (
    <main class="page admin">
      <PageHead
        title="Indexes"
        text="An index makes queries under its prefix faster. It never changes which keys match."
      />
      <EntryList
        noun="index"
        plural="indexes"
        entries={{ value: currentIndexes.value, error: indexesError.value, again: () => void readIndexesAgain() }}
        idOf={({ name }) => name}
        textOf={({ name, prefix, fields }) => [name, prefix, ...fields].join(' ')}
        empty={
          <Empty icon="search" title="No indexes yet">
            <p>
              A <a href={addressOf({ view: 'query' })}>query</a> needs none. Its plan suggests an index where one would
              help.
            </p>
          </Empty>
        }
        blocked={blocked}
        onNew={() => setDialog('new')}
        code={() => [
          ['List the indexes', listIndexesSnippets()],
          ['Create one', createIndexSnippets('NAME', { prefix: 'PREFIX', fields: ['FIELD'] })],
          ['Delete one', deleteIndexSnippets('NAME')],
        ]}
        render={(index) => (
          <Entry name={index.name} label={<IndexState index={index} />} detail={definitionText(index)}>
            <a
              class="button quiet"
              href={addressOf({ view: 'query', prefix: index.prefix })}
              aria-label={`Query the keys of ${index.name}`}
            >
              Query
            </a>
            <Button icon="trash" label={`Delete ${index.name}`} blocked={blocked} onClick={() => setDialog(index)} />
          </Entry>
        )}
      />
      {dialog === 'new' && <NewIndexDialog onClose={close} />}
      {dialog !== 'new' && dialog !== null && <DeleteIndexDialog index={dialog} onClose={close} />}
    </main>
  );
}

function definitionText({ prefix, fields }: IndexDefinitionJson): string {
  return visible(`${prefix === '' ? 'All keys' : `Prefix ${prefix}`} · by ${pathListText(fields)}`);
}
