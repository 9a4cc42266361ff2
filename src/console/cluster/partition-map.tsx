import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import * as calls from '../../client/management/calls.js';
import { send } from '../api/request.js';
import { managementSnippets } from '../code/admin-snippets.js';
import { Card } from '../parts/card.js';
import { Confirm } from '../parts/confirm.js';
import { Select } from '../parts/fields.js';
import { TableHead } from '../parts/table.js';
import { count } from '../parts/text.js';
import { useBlocked } from '../state/session.js';
import { readClusterAgain } from './current-cluster.js';
import { colorOf } from './node-colors.js';
import type { ClusterState, PartitionState } from './health.js';

/** Under load, followers are always some entries behind, and further if fewer partitions share the writes. */
const BEHIND_ENTRIES = 3200;
const MIN_BEHIND_ENTRIES = 50;

/** All partitions, in the colors of their leaders. */
export function PartitionMap({ state }: { readonly state: ClusterState }): JSX.Element {
  const [open, setOpen] = useState<number | null>(null);
  const chosen = state.partitions.find(({ partition }) => partition === open);
  const behindEntries = Math.max(MIN_BEHIND_ENTRIES, BEHIND_ENTRIES / state.partitions.length);
  return (
    <Card name="partitions" title="Partitions and their leaders">
      <div class="partitions">
        {state.partitions.map((partition) => {
          const lag = Math.max(0, ...partition.lags.values());
          const behind = lag < behindEntries ? 0 : lag;
          return (
            <button
              type="button"
              key={partition.partition}
              class={`partition ${colorOf(state, partition.leader)}${behind > 0 ? ' behind' : ''}`}
              title={behind > 0 ? `A replica is ${behind} log entries behind the leader` : undefined}
              onClick={() => setOpen(partition.partition)}
            >
              <span>
                <span class="hidden">Partition </span>
                {partition.partition}
                <span class="hidden">, leader </span>
              </span>
              <small key={partition.leader}>{partition.leader ?? 'none'}</small>
            </button>
          );
        })}
      </div>
      {chosen !== undefined && <PartitionDialog partition={chosen} state={state} onClose={() => setOpen(null)} />}
    </Card>
  );
}

interface PartitionDialogProps {
  readonly partition: PartitionState;
  readonly state: ClusterState;
  readonly onClose: () => void;
}

function PartitionDialog({
  partition: { partition, leader, replicas, lags, term },
  state,
  onClose,
}: PartitionDialogProps): JSX.Element {
  const candidates = replicas.filter((id) => id !== leader);
  const options = Object.fromEntries(candidates.map((id) => [id, id]));
  const [node, setNode] = useState(candidates[0] ?? '');
  const blocked = useBlocked('admin');
  const call = calls.setLeader(partition, node);
  return (
    <Confirm
      title={`Partition ${partition}`}
      action={node === '' ? 'Change the leader' : `Make ${node} the leader`}
      blocked={blocked ?? (candidates.length === 0 ? 'No other node has a replica' : null)}
      snippets={managementSnippets(call, 'node lead', [node, String(partition)])}
      onClose={onClose}
      onConfirm={async () => {
        await send(call);
        readClusterAgain();
      }}
    >
      <table class="plain">
        <TableHead columns={{ Replica: 'text', Role: 'text', Behind: 'number' }} />
        <tbody>
          {replicas.map((id) => (
            <tr key={id}>
              <th scope="row">
                <span class={`node-dot ${colorOf(state, id)}`} aria-hidden="true" />
                {id}
              </th>
              <td>{id === leader ? `leader of term ${term}` : 'follower'}</td>
              <td class="number">{id === leader ? '–' : count(lags.get(id) ?? 0, 'entry', 'entries')}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {candidates.length > 0 && (
        <>
          <Select label="New leader" value={node} options={options} onChange={setNode} />
          <p>
            The leader handles the writes of its partition. {node} stays the leader for 10 minutes, unless it stops or
            becomes unreachable. The transfer delays requests by a few milliseconds.
          </p>
        </>
      )}
    </Confirm>
  );
}
