import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import * as calls from '../../client/management/calls.ts';
import { send } from '../api/request.ts';
import { managementSnippets } from '../code/admin-snippets.ts';
import { Card } from '../parts/card.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { Select } from '../parts/fields.tsx';
import { TableHead } from '../parts/table.tsx';
import { count } from '../parts/text.ts';
import { useBlocked } from '../state/session.ts';
import { readClusterAgain } from './current-cluster.ts';
import type { ClusterState, PartitionState } from './health.ts';
import { colorOf, NodeName } from './node-name.tsx';

/** Under load, followers are always some entries behind, and further if fewer partitions share the writes. */
const BEHIND_ENTRIES = 3200;
const MIN_BEHIND_ENTRIES = 50;

/** All partitions, grouped by their leader, so that a long name appears once. Those without a leader come first. */
export function PartitionMap({ state }: { readonly state: ClusterState }): JSX.Element {
  const [open, setOpen] = useState<number | null>(null);
  const chosen = state.partitions.find(({ partition }) => partition === open);
  const behindEntries = Math.max(MIN_BEHIND_ENTRIES, BEHIND_ENTRIES / state.partitions.length);
  const groups = [
    ...new Set([null, ...state.nodes.map(({ id }) => id), ...state.partitions.map(({ leader }) => leader)]),
  ]
    .map((id) => ({ id, led: state.partitions.filter(({ leader }) => leader === id) }))
    .filter(({ led }) => led.length > 0);
  return (
    <Card name="partitions" title="Partitions and their leaders">
      {groups.map(({ id, led }) => (
        <div key={id ?? ''} class="led-partitions">
          <NodeName state={state} id={id}>
            <small>{count(led.length, 'partition')}</small>
          </NodeName>
          <div class={`partitions ${colorOf(state, id)}`}>
            {led.map(({ partition, lags }) => {
              const lag = Math.max(0, ...lags.values());
              const isBehind = lag >= behindEntries;
              return (
                <button
                  type="button"
                  key={partition}
                  class={isBehind ? 'partition behind' : 'partition'}
                  aria-label={`Partition ${partition}, leader ${id ?? 'none'}`}
                  title={isBehind ? `A replica is ${lag} log entries behind the leader` : undefined}
                  onClick={() => setOpen(partition)}
                >
                  {partition}
                </button>
              );
            })}
          </div>
        </div>
      ))}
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
                <NodeName state={state} id={id} />
              </th>
              <td>{id === leader ? `leader of term ${term}` : 'follower'}</td>
              <td class="number">{lags.has(id) ? count(lags.get(id)!, 'entry', 'entries') : '–'}</td>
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
