import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Code } from '../code/code-block.tsx';
import { Dialog } from '../parts/dialog.tsx';
import { Field } from '../parts/fields.tsx';
import type { ClusterState } from './health.ts';
import { joining } from './join-command.ts';

/** The command to start one more node, with what is known filled in. */
export function AddNodeDialog({
  state,
  onClose,
}: {
  readonly state: ClusterState;
  readonly onClose: () => void;
}): JSX.Element {
  const zones = state.zones?.items ?? [];
  const [zone, setZone] = useState(zones.toSorted((a, b) => a.weight - b.weight)[0]?.name ?? '');
  const { isReachable, command } = joining(
    state.nodes,
    location,
    zones.length === 0 ? null : zone.trim() || 'ITS_ZONE',
  );
  const isSecure = location.protocol === 'https:';
  return (
    <Dialog title="Add a node" onClose={onClose} isWide>
      <div class="prose">
        {isReachable ? (
          <p>
            Install Cairn on the new machine, and run this there. Replace <code>ITS_ADDRESS</code> with the address by
            which the other nodes reach it.
            {command.includes('NODE_ADDRESS') && (
              <>
                {' '}
                Replace <code>NODE_ADDRESS</code> with the address by which it reaches a node of this cluster.
              </>
            )}
          </p>
        ) : (
          <p>This cluster has only loopback addresses, so a new node can join only on the same machine:</p>
        )}
        <Code text={command} label="Copy the command" />
        {zones.length > 0 && (
          <Field
            label="Zone"
            value={zone}
            onInput={setZone}
            suggestions={zones.map(({ name }) => name)}
            hint="The rack, data centre or region of the new node: an existing zone, or a new one. Zones should be of equal size."
          />
        )}
        <p>
          The node joins automatically, and receives its share of the data without downtime. This page shows the
          progress.
          {isSecure && ' Create its certificate with “cairn cert node”.'}
          {command.includes('KEY_FILE') &&
            ' Replace KEY_FILE with the path of its encryption key file. Without keys, ' +
              'the node stores unencrypted data.'}
        </p>
        {!isReachable && (
          <p>
            For a node on another machine, first restart each node with <code>--host ADDRESS</code>
            {!isSecure && (
              <>
                {' '}
                and either certificates or <code>--insecure</code>
              </>
            )}
            . <code>ADDRESS</code> is the address of this machine in your network. Put it into <code>--cluster</code>{' '}
            too, if the nodes have that option. Then open this dialog again.
          </p>
        )}
        {!isSecure && <p>--insecure lets others read the traffic, so use it only in a private network.</p>}
      </div>
    </Dialog>
  );
}
