import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import * as calls from '../../client/management/calls.ts';
import { redundancyWithout } from '../../client/management/redundancy.ts';
import { send } from '../api/request.ts';
import { managementSnippets } from '../code/admin-snippets.ts';
import { Button } from '../parts/button.tsx';
import { Card } from '../parts/card.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { TableHead } from '../parts/table.tsx';
import { ago, bytes, clockTime, count, roughly } from '../parts/text.ts';
import { useBlocked } from '../state/session.ts';
import { useNow } from '../state/use-now.ts';
import { readClusterAgain } from './current-cluster.ts';
import type { ClusterState, DownSince, NodeState } from './health.ts';
import { NodeName } from './node-name.tsx';

type Planned = { readonly what: 'drain' | 'undrain' | 'remove'; readonly node: NodeState };

const ACTIONS = { drain: 'Drain', undrain: 'Undrain', remove: 'Remove' };
const COLUMNS = {
  Node: 'text',
  State: 'text',
  Leads: 'number',
  Replicas: 'number',
  Behind: 'number',
  'Round trip': 'number',
  'On disk': 'number',
  Uptime: 'number',
  Version: 'text',
} as const;

export function NodeTable({ state }: { readonly state: ClusterState }): JSX.Element {
  const [planned, setPlanned] = useState<Planned | null>(null);
  const blocked = useBlocked('admin');
  const now = useNow();
  const failedFirst = state.nodes.toSorted((a, b) => Number(a.state === 'serving') - Number(b.state === 'serving'));
  return (
    <Card name="nodes" title="Nodes">
      <div class="scroll-x" tabIndex={0} role="group" aria-labelledby="nodes-title">
        <table>
          <TableHead columns={COLUMNS}>
            <th scope="col">
              <span class="hidden">Actions</span>
            </th>
          </TableHead>
          {byZone(failedFirst).map(([zone, nodes]) => (
            <tbody key={zone ?? ''}>
              {state.zones !== null && (
                <tr class="row-group">
                  <th scope="rowgroup" colSpan={Object.keys(COLUMNS).length + 1}>
                    {zone === null ? 'Without a zone' : `Zone ${zone}`}
                  </th>
                </tr>
              )}
              {nodes.map((node) => (
                <tr key={node.id}>
                  <th scope="row">
                    <NodeName state={state} id={node.id}>
                      {node.id === state.asked && <small>this node</small>}
                      {node.state === 'no answer' && <small class="detail">{node.member?.address}</small>}
                    </NodeName>
                  </th>
                  <td title={node.reason ?? undefined}>
                    <StateLabel node={node} />
                    {node.problems.map(({ kind, summary }) => (
                      <span key={kind} title={summary}>
                        {' '}
                        <span class={kind === 'damaged' ? 'label bad' : 'label warning'}>{kind}</span>
                      </span>
                    ))}
                    {node.downSince !== null && <small class="detail">{downText(node.downSince, now)}</small>}
                  </td>
                  <td class="number">{node.leads}</td>
                  <td class="number">{node.replicas}</td>
                  <td class="number">
                    {node.lag === null ? '–' : node.lag === 0 ? '0' : count(node.lag, 'entry', 'entries')}
                  </td>
                  <td class="number">{node.roundTripMs === null ? '–' : `${node.roundTripMs.toFixed(1)} ms`}</td>
                  <td class="number">{node.sizeBytes === null ? '–' : bytes(node.sizeBytes)}</td>
                  <td class="number">{node.startedAtMs === null ? '–' : roughly(now - node.startedAtMs)}</td>
                  <td>
                    {node.version ?? '–'}
                    {node.highestVersion !== null && node.highestVersion > state.clusterVersion && (
                      <small>can run {node.highestVersion}</small>
                    )}
                  </td>
                  <td class="row-actions">
                    <Button
                      kind="quiet"
                      blocked={blocked ?? (node.member === null ? 'The cluster is still forming' : null)}
                      onClick={() => setPlanned({ what: drainActionOf(node), node })}
                    >
                      {ACTIONS[drainActionOf(node)]}
                    </Button>
                    <Button
                      kind="quiet"
                      blocked={blocked ?? (state.nodes.length === 1 ? 'The only node cannot be removed' : null)}
                      onClick={() => setPlanned({ what: 'remove', node })}
                    >
                      Remove
                    </Button>
                  </td>
                </tr>
              ))}
            </tbody>
          ))}
        </table>
      </div>
      {planned !== null && <ChangeDialog planned={planned} state={state} onClose={() => setPlanned(null)} />}
    </Card>
  );
}

/** Groups nodes by zone, in the order of the names. Nodes without a zone come last. */
function byZone(nodes: readonly NodeState[]): [zone: string | null, nodes: NodeState[]][] {
  const names = [...new Set(nodes.flatMap(({ zone }) => zone ?? []))].toSorted((a, b) => (a < b ? -1 : 1));
  const zones = nodes.some(({ zone }) => zone === null) ? [...names, null] : names;
  return zones.map((name) => [name, nodes.filter(({ zone }) => zone === name)]);
}

function downText({ timeMs, isExact }: DownSince, nowMs: number): string {
  return isExact ? `since ${clockTime(timeMs)}, ${ago(timeMs, nowMs)}` : `since ${clockTime(timeMs)} or earlier`;
}

function drainActionOf({ member }: NodeState): Planned['what'] {
  return member?.state === 'active' ? 'drain' : 'undrain';
}

function StateLabel({ node }: { readonly node: NodeState }): JSX.Element {
  const { member, state } = node;
  const moves = (member?.toCome ?? 0) + (member?.toGo ?? 0);
  const isLeaving = member !== null && member.state !== 'active';
  const text = state !== 'serving' ? state : isLeaving ? member.state : moves > 0 ? 'moving' : 'serving';
  const look = {
    'no answer': 'bad',
    'not ready': 'warning',
    unknown: '',
    serving: text === 'serving' ? 'good' : 'moving',
  }[state];
  return (
    <span class={`label ${look}`}>
      {text}
      {moves > 0 && state !== 'no answer' && ` (${count(moves, 'partition')} to go)`}
    </span>
  );
}

interface ChangeDialogProps {
  readonly planned: Planned;
  readonly state: ClusterState;
  readonly onClose: () => void;
}

function ChangeDialog({ planned: { what, node }, state, onClose }: ChangeDialogProps): JSX.Element {
  const { id } = node;
  const running = state.nodes.flatMap((other) => (other.state === 'no answer' ? [] : (other.member ?? [])));
  const outlook = state.redundancy && redundancyWithout([id], running, state.redundancy.replicationFactor);
  const blocked = useBlocked('admin');
  const replicas = count(node.replicas, 'replica');
  const texts = {
    drain: {
      title: `Drain ${id}`,
      text: `${id} gives up its ${replicas} and stays in the cluster without data. Undrain it to take the data back.`,
      call: calls.changeNode({ id, state: 'draining' }),
    },
    undrain: {
      title: `Undrain ${id}`,
      text: `${id} receives its share of the data again. The cluster remains available.`,
      call: calls.changeNode({ id, state: 'active' }),
    },
    remove: {
      title: `Remove ${id} from the cluster`,
      text: `${id} gives up its ${replicas} and then leaves. To rejoin, it needs an empty data directory.`,
      call: calls.removeNode(id),
    },
  }[what];
  return (
    <Confirm
      title={texts.title}
      action={ACTIONS[what]}
      isDangerous={what === 'remove'}
      blocked={blocked}
      snippets={managementSnippets(texts.call, `node ${what}`, [id])}
      onClose={onClose}
      onConfirm={async () => {
        await send(texts.call);
        readClusterAgain();
      }}
    >
      <p>{texts.text}</p>
      {what !== 'undrain' && outlook && <p class={outlook.isReduced ? 'warning' : ''}>{outlook.text}</p>}
    </Confirm>
  );
}
