import type { JSX } from 'preact';
import * as calls from '../../client/management/calls.js';
import { Table } from '../parts/table.js';
import { clockTime } from '../parts/text.js';
import { Pending } from '../parts/states.js';
import { usePolledList } from '../state/poll.js';

const EVERY_MS = 5_000;
const COLUMNS = {
  Time: 'text',
  Took: 'number',
  Request: 'text',
  Protocol: 'text',
  Status: 'text',
  Partition: 'number',
  'Request id': 'text',
} as const;

export function SlowRequestsCard({ node }: { readonly node: string }): JSX.Element {
  const { value, error, again } = usePolledList(calls.listSlowRequests, EVERY_MS);
  return (
    <section class="card" aria-labelledby="slow-title">
      <h2 id="slow-title">
        Slow requests <small>of {node}</small>
      </h2>
      {value === null ? (
        <Pending what="slow requests" error={error} onRetry={again} />
      ) : value.length === 0 ? (
        <p class="note">None. A request is slow if it takes longer than --slow-request-ms, 1 second by default.</p>
      ) : (
        <Table columns={COLUMNS} isShort aria-labelledby="slow-title">
          {value.map((request, i) => (
            <tr key={`${request.requestId} ${request.at} ${i}`}>
              <td>{clockTime(Date.parse(request.at))}</td>
              <td class="number">{Math.round(request.durationMs)} ms</td>
              <td>{request.kind}</td>
              <td>{request.protocol}</td>
              <td>{request.status}</td>
              <td class="number">{request.partition === null || request.partition < 0 ? '–' : request.partition}</td>
              <td class="mono">{request.requestId}</td>
            </tr>
          ))}
        </Table>
      )}
    </section>
  );
}
