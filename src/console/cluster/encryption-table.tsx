import type { JSX } from 'preact';
import type { EncryptionProgress } from '../../base/cluster-json.ts';
import { Card } from '../parts/card.tsx';
import { Table } from '../parts/table.tsx';
import { bytes } from '../parts/text.ts';
import type { NodeState } from './health.ts';
import { NodeName } from './node-name.tsx';

const COLUMNS = {
  Node: 'text',
  Data: 'text',
  Key: 'text',
  'Needed keys': 'text',
  'Left to rewrite': 'number',
} as const;

interface EncryptionTableProps {
  readonly progress: EncryptionProgress;
  readonly nodes: readonly NodeState[];
}

/** Each node's keys, and how far it has come with rewriting its files. The node words the advice. */
export function EncryptionTable({ progress, nodes }: EncryptionTableProps): JSX.Element {
  return (
    <Card name="encryption" title="Encryption at rest">
      <p class={progress.isFinished ? 'note' : 'note warning'}>{progress.message}</p>
      <Table columns={COLUMNS} aria-labelledby="encryption-title">
        {nodes.map((node) => (
          <tr key={node.id}>
            <th scope="row">
              <NodeName state={{ nodes }} id={node.id} />
            </th>
            <td>
              <DataLabel node={node} />
            </td>
            <td>{node.encryption?.key ?? '–'}</td>
            <td>{node.encryption?.neededKeys.join(', ') || '–'}</td>
            <td class="number">{node.encryption === null ? '–' : bytes(node.encryption.bytesLeft)}</td>
          </tr>
        ))}
      </Table>
    </Card>
  );
}

function DataLabel({ node: { state, encryption } }: { readonly node: NodeState }): JSX.Element {
  if (state === 'no answer') return <span class="label bad">no answer</span>;
  if (encryption !== null && encryption.bytesLeft > 0) return <span class="label moving">rewriting</span>;
  if (encryption === null || encryption.key === 'plain') return <span class="label warning">plain</span>;
  return <span class="label good">encrypted</span>;
}
