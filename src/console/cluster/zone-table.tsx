import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ZoneEntry, ZoneStatus } from '../../base/cluster-json.ts';
import * as calls from '../../client/management/calls.ts';
import { send } from '../api/request.ts';
import { managementSnippets } from '../code/admin-snippets.ts';
import { Button } from '../parts/button.tsx';
import { Card } from '../parts/card.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { TableHead } from '../parts/table.tsx';
import { useBlocked } from '../state/session.ts';
import { readClusterAgain } from './current-cluster.ts';
import { quotingCommands } from './health.ts';

/** The zones, which of them may fail, and the round trips between them. The node words the sentences. */
export function ZoneTable({ zones }: { readonly zones: ZoneStatus }): JSX.Element {
  const { state, items, leaderZone, roundTrips, warnings } = zones;
  const [planned, setPlanned] = useState<{ readonly zone: string | null } | null>(null);
  const blocked = useBlocked('admin') ?? (state === 'active' ? null : 'Zones are not in use yet');
  const columns = {
    Zone: 'text',
    'Fault tolerance': 'text',
    'Nodes up': 'number',
    Leads: 'number',
    ...Object.fromEntries(items.map(({ name }) => [`To ${name}`, 'number' as const])),
  } as const;
  const roundTrip = (zone: ZoneEntry, other: ZoneEntry): string => {
    const trip = roundTrips.find(({ from, to }) => from === zone.name && to === other.name);
    return trip === undefined ? '–' : `${trip.ms.toFixed(1)} ms`;
  };
  return (
    <Card name="zones" title="Zones and their round trips">
      {warnings.map(({ code, message }) => (
        <p key={code} class="note warning">
          {quotingCommands(message)}
        </p>
      ))}
      <div class="scroll-x" tabIndex={0} role="group" aria-labelledby="zones-title">
        <table>
          <TableHead columns={columns}>
            <th scope="col">
              <span class="hidden">Actions</span>
            </th>
          </TableHead>
          <tbody>
            {items.map((zone) => {
              const isLeaderZone = zone.name === leaderZone;
              return (
                <tr key={zone.name}>
                  <th scope="row">
                    {zone.name}
                    {isLeaderZone && <small>leader zone</small>}
                  </th>
                  <td>
                    <LossLabel zone={zone} />
                  </td>
                  <td class="number">{`${zone.nodes.length - zone.down.length} of ${zone.nodes.length}`}</td>
                  <td class="number">{zone.partitionsLed}</td>
                  {items.map((other) => (
                    <td key={other.name} class="number">
                      {roundTrip(zone, other)}
                    </td>
                  ))}
                  <td class="row-actions">
                    <Button
                      kind="quiet"
                      blocked={blocked}
                      onClick={() => setPlanned({ zone: isLeaderZone ? null : zone.name })}
                    >
                      {isLeaderZone ? 'Unset leader zone' : 'Make leader zone'}
                    </Button>
                  </td>
                </tr>
              );
            })}
          </tbody>
        </table>
      </div>
      {planned !== null && <LeaderZoneDialog zone={planned.zone} onClose={() => setPlanned(null)} />}
    </Card>
  );
}

function LossLabel({ zone }: { readonly zone: ZoneEntry }): JSX.Element {
  if (zone.down.length === zone.nodes.length) return <span class="label bad">no answer</span>;
  return zone.mayFail ? (
    <span class="label good">outage tolerated</span>
  ) : (
    <span class="label warning">outage not tolerated</span>
  );
}

interface LeaderZoneDialogProps {
  /** Null unsets the leader zone. */
  readonly zone: string | null;
  readonly onClose: () => void;
}

function LeaderZoneDialog({ zone, onClose }: LeaderZoneDialogProps): JSX.Element {
  const blocked = useBlocked('admin');
  const words = zone === null ? 'cluster leader-zone --unset' : 'cluster leader-zone';
  return (
    <Confirm
      title={zone === null ? 'Unset the leader zone' : `Make ${zone} the leader zone`}
      action={zone === null ? 'Unset' : `Lead from ${zone}`}
      blocked={blocked}
      snippets={managementSnippets(calls.setLeaderZone(zone), words, zone === null ? [] : [zone])}
      onClose={onClose}
      onConfirm={async () => {
        await send(calls.setLeaderZone(zone));
        readClusterAgain();
      }}
    >
      <p>
        {zone === null
          ? 'Partition leaders will spread over all zones again, and move to the nodes that receive the writes.'
          : `The nodes of ${zone} lead all partitions, so a write there takes one round trip to the nearest other zone. While ${zone} is down, the other zones lead.`}
      </p>
      <p>The cluster remains available.</p>
    </Confirm>
  );
}
