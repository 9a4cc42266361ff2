import type { JSX } from 'preact';
import { timeMsOf } from '../api/cluster-time.ts';
import { countKeys, readQuery } from '../api/keys.ts';
import { exportSnippets } from '../code/snippets.ts';
import { Confirm } from '../parts/confirm.tsx';
import { Failure } from '../parts/states.tsx';
import { clockTime, count } from '../parts/text.ts';
import { useLoaded } from '../state/poll.ts';

interface ExportDialogProps {
  readonly prefix: string;
  readonly at: number | undefined;
  readonly onClose: () => void;
}

const LONGEST_NAME = 80;

/** The browser downloads the keys by itself, so none of them passes through the page. */
export function ExportDialog({ prefix, at, onClose }: ExportDialogProps): JSX.Element {
  // A download that is refused does not tell the page why. The count is refused for the same
  // reasons.
  const { value: number, error } = useLoaded((signal) => countKeys(prefix, at, signal), [prefix, at]);
  const name = fileName(prefix);
  const download = async (): Promise<void> => {
    const link = document.createElement('a');
    link.href = `/api/v1/kv/range${readQuery({ prefix, at, download: true })}`;
    link.download = name;
    link.click();
  };
  return (
    <Confirm
      title={prefix === '' ? 'Export all keys' : `Export the keys with the prefix ${prefix}`}
      action={number === null ? 'Export' : `Export ${count(number, 'key')}`}
      blocked={error !== null ? "The keys can't be read" : number === null ? 'Counting the keys' : null}
      snippets={exportSnippets(prefix, at, name)}
      onClose={onClose}
      onConfirm={download}
    >
      {error !== null && <Failure error={error} isSmall />}
      <p>
        Your browser saves <code>{name}</code>, with one key in each line. It shows the keys{' '}
        {at === undefined ? 'at one point in time' : `as they were at ${clockTime(timeMsOf(at))}`}, with their content
        types and expiry times.
      </p>
      <p>
        “Import” and <code>cairn import</code> can load this file, also into another cluster. Both detect an incomplete
        download.
      </p>
    </Confirm>
  );
}

function fileName(prefix: string): string {
  const words = prefix.slice(0, LONGEST_NAME).match(/[\p{L}\p{N}_]+/gu) ?? [prefix === '' ? 'all' : 'keys'];
  return `${words.join('-')}.ndjson`;
}
