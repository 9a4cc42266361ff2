import type { JSX } from 'preact';
import * as calls from '../../client/management/calls.ts';
import { Card } from '../parts/card.tsx';
import { addressOf } from '../state/address.ts';
import { usePolledCall } from '../state/poll.ts';
import { useMissingRight } from '../state/session.ts';
import { EtcdLeaseList } from './etcd-leases.tsx';

const EVERY_MS = 5_000;
const PREFIX = '{etcd}';

/** Renders nothing unless the cluster serves the etcd API. */
export function EtcdState(): JSX.Element | null {
  const { value } = usePolledCall(calls.getEtcd, EVERY_MS);
  if (value?.enabled !== true) return null;
  return (
    <Card name="etcd" title="etcd keyspace">
      <p class="note">
        The <a href={addressOf({ view: 'data', prefix: PREFIX })}>keys under {PREFIX}</a> are at revision{' '}
        {value.revision}, compacted up to {value.compactRevision}. They are in partition {value.partition}, which{' '}
        {value.leader ?? 'no node'} leads.
      </p>
      {value.endpoints.length === 0 ? (
        <p class="note warning">This node has no etcd port. To serve etcd clients, restart it with --etcd-port 2379.</p>
      ) : (
        <p class="note">
          Endpoints: <code>{value.endpoints.join(', ')}</code>
        </p>
      )}
      <LeasesIfAllowed />
    </Card>
  );
}

function LeasesIfAllowed(): JSX.Element {
  if (useMissingRight('read', { prefix: PREFIX }) === null) return <EtcdLeaseList />;
  return <p class="note">To see the leases, you need the right to read all keys under {PREFIX}.</p>;
}
