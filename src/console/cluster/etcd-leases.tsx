import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { EtcdLeaseJson, EtcdLeaseKeysJson } from '../../base/etcd-json.ts';
import * as calls from '../../client/management/calls.ts';
import { ApiError, send } from '../api/request.ts';
import { Button } from '../parts/button.tsx';
import { Notice } from '../parts/dialog.tsx';
import { Pending } from '../parts/states.tsx';
import { Table } from '../parts/table.tsx';
import { count, duration, visible } from '../parts/text.ts';
import { addressOf } from '../state/address.ts';
import { useLoaded, usePolledCall } from '../state/poll.ts';

const EVERY_MS = 5_000;
const COLUMNS = { Lease: 'text', 'Granted ttl': 'number', 'Remaining ttl': 'number', Keys: 'number' } as const;

export function EtcdLeaseList(): JSX.Element {
  // The cursors that have led to the current page.
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const [openId, setOpenId] = useState<string | null>(null);
  const { value, error, again } = usePolledCall(calls.listEtcdLeases(cursors.at(-1)), EVERY_MS);
  const next = value?.cursor;
  const isFirst = cursors.length === 0;
  return (
    <>
      {value === null || error !== null ? (
        <Pending what="leases" error={error} onRetry={again} />
      ) : value.items.length === 0 ? (
        <p class="note">{isFirst ? 'There are no leases.' : 'The leases on this page have expired or were revoked.'}</p>
      ) : (
        <Table columns={COLUMNS} isShort aria-label="Leases">
          {value.items.map((lease) => (
            <LeaseRow key={lease.id} lease={lease} onOpen={() => setOpenId(lease.id)} />
          ))}
        </Table>
      )}
      {(!isFirst || value === null || next !== undefined) && (
        <div class="card-bar">
          <span class="note" aria-live="polite">
            Page {cursors.length + 1}
          </span>
          <div class="actions">
            <Button
              blocked={isFirst ? 'This is the first page' : null}
              onClick={() => setCursors(cursors.slice(0, -1))}
            >
              Previous
            </Button>
            <Button
              blocked={next === undefined ? 'This is the last page' : null}
              onClick={() => setCursors([...cursors, next!])}
            >
              Next
            </Button>
          </div>
        </div>
      )}
      {openId !== null && <LeaseDialog id={openId} onClose={() => setOpenId(null)} />}
    </>
  );
}

function LeaseRow({ lease, onOpen }: { readonly lease: EtcdLeaseJson; readonly onOpen: () => void }): JSX.Element {
  return (
    <tr>
      <td class="mono">{lease.id}</td>
      <td class="number">{duration(lease.grantedTtl * 1000)}</td>
      <td class="number">{duration(lease.remainingTtl * 1000)}</td>
      <td class="number">
        <Button label={`Show keys of lease ${lease.id}`} onClick={onOpen}>
          Show keys
        </Button>
      </td>
    </tr>
  );
}

function LeaseDialog({ id, onClose }: { readonly id: string; readonly onClose: () => void }): JSX.Element {
  const { value, error } = useLoaded((signal) => send(calls.listEtcdLeaseKeys(id), { signal }), [id]);
  return (
    <Notice title={`Lease ${id}`} onClose={onClose}>
      {value !== null ? (
        <LeaseKeys keys={value} />
      ) : error instanceof ApiError && error.code === 'key_not_found' ? (
        <p>This lease has expired or was revoked.</p>
      ) : (
        <Pending what="keys" error={error} isSmall />
      )}
    </Notice>
  );
}

function LeaseKeys({ keys }: { readonly keys: EtcdLeaseKeysJson }): JSX.Element {
  if (keys.count === 0) return <p>This lease has no keys.</p>;
  return (
    <>
      <p>
        {count(keys.count, 'key')} will be deleted when this lease ends.
        {keys.items.length < keys.count && ` The list shows only ${count(keys.items.length, 'key')}.`}
      </p>
      <Table columns={{ Key: 'text' }} isShort aria-label="Keys of the lease">
        {keys.items.map(({ key, keyBase64 }) => (
          <tr key={key ?? keyBase64}>
            <td class="mono">
              {key === undefined ? (
                `base64: ${keyBase64}`
              ) : (
                <a href={addressOf({ view: 'data', key })}>{visible(key)}</a>
              )}
            </td>
          </tr>
        ))}
      </Table>
    </>
  );
}
