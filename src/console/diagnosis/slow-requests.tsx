import type { JSX } from 'preact';
import * as calls from '../../client/management/calls.ts';
import { slowPlan, slowSubject, slowUser } from '../../client/management/diagnosis-text.ts';
import { Card } from '../parts/card.tsx';
import { Pending } from '../parts/states.tsx';
import { Table } from '../parts/table.tsx';
import { clockTime, visible } from '../parts/text.ts';
import { usePolledCall } from '../state/poll.ts';
import { MissingNodes } from './missing-nodes.tsx';

const EVERY_MS = 5_000;
const MAX_ROWS = 100;
const COLUMNS = {
  Time: 'text',
  Node: 'text',
  Took: 'number',
  Request: 'text',
  Status: 'text',
  User: 'text',
  Address: 'text',
  'Key or prefix': 'text',
  Plan: 'text',
  'Request id': 'text',
} as const;

export function SlowRequestsCard(): JSX.Element {
  const { value, error, again } = usePolledCall(calls.listSlowRequests, EVERY_MS);
  return (
    <Card name="slow" title="Slow requests">
      {value === null ? (
        <Pending what="slow requests" error={error} onRetry={again} />
      ) : value.items.length === 0 ? (
        <p class="note">None. A request is slow if it takes longer than --slow-request-ms, 1 second by default.</p>
      ) : (
        <Table columns={COLUMNS} isShort aria-labelledby="slow-title">
          {value.items.slice(0, MAX_ROWS).map((request, i) => (
            <tr key={`${request.requestId} ${request.at} ${i}`}>
              <td>{clockTime(Date.parse(request.at))}</td>
              <td>{request.nodeId}</td>
              <td class="number">{Math.round(request.durationMs)} ms</td>
              <td>{`${request.protocol} ${request.kind}`}</td>
              <td>{request.status}</td>
              <td>{visible(slowUser(request))}</td>
              <td>{request.address ?? '-'}</td>
              <td class="mono">{visible(slowSubject(request))}</td>
              <td>{slowPlan(request)}</td>
              <td class="mono">{visible(request.requestId)}</td>
            </tr>
          ))}
        </Table>
      )}
      <MissingNodes answers={value} />
    </Card>
  );
}
