import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import * as calls from '../../client/management/calls.ts';
import { send } from '../api/request.ts';
import { managementSnippets } from '../code/admin-snippets.ts';
import { Button } from '../parts/button.tsx';
import { Card } from '../parts/card.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { PageHead } from '../parts/page-head.tsx';
import { PendingPage } from '../parts/states.tsx';
import { showToast } from '../parts/toasts.tsx';
import { duration } from '../parts/text.ts';
import { useBlocked } from '../state/session.ts';
import { AddNodeDialog } from './add-node-dialog.tsx';
import { BackupState } from './backup-state.tsx';
import { clusterError, currentCluster, currentHealth, readClusterAgain } from './current-cluster.ts';
import { EncryptionTable } from './encryption-table.tsx';
import { EtcdState } from './etcd-state.tsx';
import { upgradeAdvice, type ClusterState } from './health.ts';
import { IntegrityTable } from './integrity-table.tsx';
import { LastHour } from './last-hour.tsx';
import { MirrorState } from './mirror-state.tsx';
import { NodeTable } from './node-table.tsx';
import { PartitionMap } from './partition-map.tsx';
import { PlannedSplit, SplitState } from './split-state.tsx';
import { ZoneTable } from './zone-table.tsx';

export function ClusterView(): JSX.Element {
  const [dialog, setDialog] = useState<'compact' | 'add' | null>(null);
  const blocked = useBlocked('admin');
  const state = currentCluster.value;
  const health = currentHealth.value;
  if (health === null) return <PendingPage what="the cluster" error={clusterError.value} onRetry={readClusterAgain} />;
  const head = { role: 'status', level: health.level, title: health.sentence, text: health.advice } as const;
  if (state === null)
    return (
      <main class="page">
        <PageHead {...head} />
      </main>
    );
  return (
    <main class="page">
      <PageHead {...head}>
        <Button icon="plus" onClick={() => setDialog('add')}>
          Add a node
        </Button>
        <Button blocked={blocked} onClick={() => setDialog('compact')}>
          Compact
        </Button>
      </PageHead>
      <UpgradeReminder state={state} />
      {state.split !== null && <SplitState split={state.split} />}
      {state.plannedSplit !== null && <PlannedSplit plan={state.plannedSplit} />}
      <MirrorState />
      {state.zones !== null && <ZoneTable zones={state.zones} />}
      <NodeTable state={state} />
      {state.encryption !== null && <EncryptionTable progress={state.encryption} nodes={state.nodes} />}
      <LastHour state={state} />
      <PartitionMap state={state} />
      <IntegrityTable nodes={state.nodes} />
      <EtcdState />
      <BackupState />
      {dialog === 'add' && <AddNodeDialog state={state} onClose={() => setDialog(null)} />}
      {dialog === 'compact' && (
        <Confirm
          title={`Compact the tables of ${state.asked}`}
          action="Compact"
          blocked={blocked}
          snippets={managementSnippets(calls.compactTables, '', [])}
          onClose={() => setDialog(null)}
          onConfirm={async () => {
            const { durationMs } = await send(calls.compactTables);
            showToast(`Compacted in ${duration(durationMs)}`);
          }}
        >
          <p>
            {state.asked} rewrites all its tables, without deleted, replaced and expired values that are older than the
            history window. This frees disk space.
          </p>
          <p>
            It needs free space for a second copy of the tables. Requests are served meanwhile, but can take longer.
            Cairn also compacts automatically, so this is seldom needed.
          </p>
        </Confirm>
      )}
    </main>
  );
}

/** Renders nothing unless an upgrade is in progress. */
function UpgradeReminder({ state }: { readonly state: ClusterState }): JSX.Element | null {
  const advice = upgradeAdvice(state);
  if (advice === null) return null;
  return (
    <Card name="upgrade" title="The upgrade is not finished">
      <p class="note warning">{advice}</p>
    </Card>
  );
}
