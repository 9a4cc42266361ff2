import type { JSX } from 'preact';
import * as calls from '../../client/management/calls.js';
import { Card } from '../parts/card.js';
import { usePolledCall } from '../state/poll.js';

const EVERY_MS = 5_000;

/** Renders nothing unless the cluster serves the etcd API. */
export function EtcdState(): JSX.Element | null {
  const { value } = usePolledCall(calls.getEtcd, EVERY_MS);
  if (value?.enabled !== true) return null;
  return (
    <Card name="etcd" title="etcd keyspace">
      <p class="note">
        The keys under <code>{'{etcd}'}</code> are at revision {value.revision}, compacted up to {value.compactRevision}
        . They are in partition {value.partition}, which {value.leader ?? 'no node'} leads.
      </p>
    </Card>
  );
}
