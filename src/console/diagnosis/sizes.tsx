import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { SizesJson } from '../../base/diagnosis-json.ts';
import * as calls from '../../client/management/calls.ts';
import { DISK_PARTS, DISK_TITLES, nameText, sizeRows } from '../../client/management/diagnosis-text.ts';
import { send } from '../api/request.ts';
import { Button } from '../parts/button.tsx';
import { Card } from '../parts/card.tsx';
import { Field } from '../parts/fields.tsx';
import { Pending } from '../parts/states.tsx';
import { Table } from '../parts/table.tsx';
import { bytes, capitalized, visible } from '../parts/text.ts';
import { useLoaded, usePolledCall } from '../state/poll.ts';
import { MissingNodes } from './missing-nodes.tsx';

const EVERY_MS = 60_000;
const DISK_COLUMNS = {
  Node: 'text',
  ...Object.fromEntries(Object.values(DISK_TITLES).map((title) => [capitalized(title), 'number' as const])),
  Free: 'number',
} as const;
/** The delimiters give the levels of the key tree. */
const LISTING = { delimiters: ['/', ':'], limit: 50, largest: 10 };

export function DisksCard(): JSX.Element {
  const { value, error, again } = usePolledCall(calls.getDiskUsage, EVERY_MS);
  return (
    <Card name="disks" title="Disks">
      {value === null ? (
        <Pending what="the disks" error={error} onRetry={again} />
      ) : (
        <Table columns={DISK_COLUMNS} aria-labelledby="disks-title">
          {value.items.map((disk) => (
            <tr key={disk.nodeId}>
              <td>{disk.nodeId}</td>
              {DISK_PARTS.map((part) => (
                <td key={part} class="number">
                  {bytes(disk[part])}
                </td>
              ))}
              <td class="number">{disk.freeBytes === null ? '-' : bytes(disk.freeBytes)}</td>
            </tr>
          ))}
        </Table>
      )}
      <MissingNodes answers={value} />
    </Card>
  );
}

/** The nodes read every key of the prefix, so the card measures only on request. */
export function PrefixSizesCard(): JSX.Element {
  const [draft, setDraft] = useState('');
  const [run, setRun] = useState<{ readonly prefix: string } | null>(null);
  const read = run && ((signal: AbortSignal) => send(calls.getSizes(run.prefix, LISTING), { signal }));
  const { value, error } = useLoaded(read, [run]);
  const measure = (prefix: string): void => {
    setDraft(prefix);
    setRun({ prefix });
  };
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    measure(draft);
  };
  return (
    <Card name="sizes" title="Sizes">
      <form class="card-bar sizes-bar" onSubmit={onSubmit}>
        <Field label="Prefix" value={draft} onInput={setDraft} placeholder="all keys" />
        <Button type="submit">Measure</Button>
      </form>
      {value !== null && <SizeTables sizes={value} onOpen={measure} />}
      {value === null && run !== null && <Pending what="the sizes" error={error} onRetry={() => measure(run.prefix)} />}
      <p class="note">
        The nodes read all keys of the prefix. Sizes are uncompressed, and for one replica.
        {value?.isExact === false && ' There are so many prefixes that their sizes are lower bounds.'}
      </p>
    </Card>
  );
}

function SizeTables({
  sizes,
  onOpen,
}: {
  readonly sizes: SizesJson;
  readonly onOpen: (prefix: string) => void;
}): JSX.Element {
  return (
    <div class="load-lists">
      <Table columns={{ Prefix: 'text', Keys: 'number', Size: 'number' }} isShort aria-label="The largest prefixes">
        {sizeRows(sizes).map(({ name, prefix, keys, bytes: size }, i) => (
          <tr key={i}>
            <td class="mono">
              {prefix === undefined ? (
                name
              ) : (
                <Button kind="quiet" onClick={() => onOpen(prefix)}>
                  {visible(name)}
                </Button>
              )}
            </td>
            <td class="number">{keys}</td>
            <td class="number">{bytes(size)}</td>
          </tr>
        ))}
      </Table>
      <Table columns={{ 'Largest values': 'text', Size: 'number' }} isShort aria-label="The largest values">
        {sizes.largest.map(({ key, keyBase64, bytes: size }, i) => (
          <tr key={i}>
            <td class="mono">{visible(nameText(key, keyBase64)!)}</td>
            <td class="number">{bytes(size)}</td>
          </tr>
        ))}
      </Table>
    </div>
  );
}
