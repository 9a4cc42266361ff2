import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import * as calls from '../../client/management/calls.ts';
import { send } from '../api/request.ts';
import { managementSnippets } from '../code/admin-snippets.ts';
import { Button } from '../parts/button.tsx';
import { Card } from '../parts/card.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { Table } from '../parts/table.tsx';
import { ago, count } from '../parts/text.ts';
import { useBlocked } from '../state/session.ts';
import { useNow } from '../state/use-now.ts';
import { readClusterAgain } from './current-cluster.ts';
import { quotingCommands, type NodeState } from './health.ts';
import { NodeName } from './node-name.tsx';

const COLUMNS = {
  Node: 'text',
  'Damaged tables': 'number',
  'Damaged replicas': 'number',
  'Repaired replicas': 'number',
  'Last verified': 'text',
  Action: 'text',
} as const;

/** Shows each node's damage and repairs, and starts verifications. */
export function IntegrityTable({ nodes }: { readonly nodes: readonly NodeState[] }): JSX.Element {
  const [chosen, setChosen] = useState<string | null>(null);
  const blocked = useBlocked('admin');
  const now = useNow();
  const damage = nodes.flatMap(({ problems }) =>
    problems.filter(({ kind }) => kind === 'damaged' || kind === 'repairing'),
  );
  return (
    <Card name="integrity" title="Data integrity">
      {damage.map(({ summary, advice }) => (
        <p key={summary} class="note warning">
          {summary}. {quotingCommands(advice)}
        </p>
      ))}
      <Table columns={COLUMNS} aria-labelledby="integrity-title">
        {nodes.map((node) => (
          <tr key={node.id}>
            <th scope="row">
              <NodeName state={{ nodes }} id={node.id} />
            </th>
            <td class="number" title={node.integrity?.damagedTables.map(({ message }) => message).join('\n')}>
              {node.integrity?.damagedTables.length ?? '–'}
            </td>
            <td class="number">{node.integrity?.damagedReplicas.length ?? '–'}</td>
            <td class="number">{node.integrity?.repairedReplicas ?? '–'}</td>
            <td>{lastVerified(node, now)}</td>
            <td>
              {node.integrity !== null && (
                <Button kind="quiet" blocked={blocked} onClick={() => setChosen(node.id)}>
                  Verify
                </Button>
              )}
            </td>
          </tr>
        ))}
      </Table>
      {chosen !== null && (
        <Confirm
          title={`Verify the tables of ${chosen}`}
          action="Verify"
          blocked={blocked}
          snippets={managementSnippets(calls.verifyNode(chosen), 'node verify', [chosen])}
          onClose={() => setChosen(null)}
          onConfirm={async () => {
            await send(calls.verifyNode(chosen));
            readClusterAgain();
          }}
        >
          <p>
            {chosen} reads all its tables while it continues to serve, and repairs any damage from other replicas. Each
            node also does this in the background, once a week.
          </p>
        </Confirm>
      )}
    </Card>
  );
}

function lastVerified({ integrity }: NodeState, nowMs: number): string {
  if (integrity === null) return '–';
  const { verification, verifiedAt } = integrity;
  if (verification?.state === 'running')
    return `verifying: ${verification.checkedTables} of ${count(verification.totalTables, 'table')}`;
  if (verification?.error && verification.startedAt > (verifiedAt ?? '')) return `failed: ${verification.error}`;
  return verifiedAt === null ? 'not yet' : ago(Date.parse(verifiedAt), nowMs);
}
