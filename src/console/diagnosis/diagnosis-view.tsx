import type { JSX } from 'preact';
import type { LoadJson, LoadList } from '../../base/diagnosis-json.ts';
import * as calls from '../../client/management/calls.ts';
import { HIDDEN_NOTE, LOAD_TITLES, loadName, rateText } from '../../client/management/diagnosis-text.ts';
import { managementSnippets } from '../code/admin-snippets.ts';
import { CodeButton } from '../code/code-button.tsx';
import { Card } from '../parts/card.tsx';
import { PageHead } from '../parts/page-head.tsx';
import { Failure, Pending } from '../parts/states.tsx';
import { Table } from '../parts/table.tsx';
import { bytes, capitalized, visible } from '../parts/text.ts';
import { usePolledCall } from '../state/poll.ts';
import { MissingNodes } from './missing-nodes.tsx';
import { DisksCard, PrefixSizesCard } from './sizes.tsx';
import { SlowRequestsCard } from './slow-requests.tsx';

const LOAD_LISTS = Object.keys(LOAD_TITLES) as LoadList[];
const OBSERVE_LOAD = calls.observeLoad(2, 5);
const PAUSE_MS = 1_000;

export function DiagnosisView(): JSX.Element {
  return (
    <main class="page">
      <PageHead title="Diagnosis" text="Who causes the load, which requests are slow, and what fills the disks.">
        <CodeButton
          actions={() => [
            ['Observe the load', managementSnippets(OBSERVE_LOAD, 'top', [])],
            ['List the slow requests', managementSnippets(calls.listSlowRequests, 'slow', [])],
            ['Show the disks', managementSnippets(calls.getDiskUsage, 'du', [])],
          ]}
        />
      </PageHead>
      <LoadCard />
      <SlowRequestsCard />
      <DisksCard />
      <PrefixSizesCard />
    </main>
  );
}

function LoadCard(): JSX.Element {
  const { value: load, error, again } = usePolledCall(OBSERVE_LOAD, PAUSE_MS);
  if (load === null) {
    return (
      <Card name="load" title="Load">
        <Pending what="the load" error={error} onRetry={again} />
      </Card>
    );
  }
  const hasHidden = LOAD_LISTS.some((list) =>
    load[list].some(({ name, nameBase64 }) => (name ?? nameBase64) === undefined),
  );
  return (
    <Card name="load" title="Load">
      {error !== null && <Failure error={error} isSmall />}
      <div class="load-lists">
        {LOAD_LISTS.map((list) => (
          <LoadTable key={list} list={list} load={load} />
        ))}
      </div>
      <p class="note">
        Estimates for each second, over the last {load.seconds} seconds. {hasHidden && HIDDEN_NOTE}
      </p>
      <MissingNodes answers={load} />
    </Card>
  );
}

function LoadTable({ list, load }: { readonly list: LoadList; readonly load: LoadJson }): JSX.Element {
  const columns = {
    [capitalized(LOAD_TITLES[list])]: 'text',
    Requests: 'number',
    Bytes: 'number',
    Conflicts: 'number',
  } as const;
  return (
    <Table columns={columns} aria-label={`The busiest ${list}`}>
      {load[list].map((entry, i) => (
        <tr key={i}>
          <td class="mono">{visible(loadName(list, entry))}</td>
          <td class="number">{rateText(entry.requests, load.seconds)}</td>
          <td class="number">{bytes(entry.bytes / load.seconds)}</td>
          <td class="number">{rateText(entry.conflicts, load.seconds)}</td>
        </tr>
      ))}
    </Table>
  );
}
