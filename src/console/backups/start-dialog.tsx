import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Backup, BackupPlan } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { send } from '../api/request.ts';
import { startBackupSnippets } from '../code/admin-snippets.ts';
import { Confirm } from '../parts/confirm.tsx';
import { Field, Select } from '../parts/fields.tsx';
import { S3Fields } from '../parts/s3-fields.tsx';
import { showToast } from '../parts/toasts.tsx';

interface StartDialogProps {
  /** The backup that runs, if any. It supplies the settings that the form leaves empty. */
  readonly backup: Backup;
  readonly blocked: string | null;
  readonly onStarted: () => void;
  readonly onClose: () => void;
}

const ADDRESSING = { '': "The nodes' default", path: 'path', virtual: 'virtual: bucket name in the host name' };
const UNITS = [
  ['d', 86_400],
  ['h', 3_600],
  ['m', 60],
] as const;

/** What the node tells of the plan. It does not tell the region, the addressing and the credentials. */
export function planOf(backup: Backup): BackupPlan {
  const { address, endpoint, sse, sseKmsKeyId, key, keep, baseEverySeconds = 86_400 } = backup;
  const [unit, seconds] = UNITS.find(([, each]) => baseEverySeconds % each === 0) ?? ['s', 1];
  const baseEvery = `${baseEverySeconds / seconds}${unit}`;
  return { address: address ?? '', keep, baseEvery, key, endpoint, sse, sseKmsKeyId };
}

export function StartDialog({ backup, blocked, onStarted, onClose }: StartDialogProps): JSX.Element {
  const [form, setForm] = useState(() => planOf(backup));
  const [running] = useState(backup.address);
  const field = (name: keyof BackupPlan): { value: string; onInput: (value: string) => void } => ({
    value: form[name] ?? '',
    onInput: (value) => setForm((last) => ({ ...last, [name]: value })),
  });
  const wanted = filledIn(form);
  const { secretAccessKey: _, ...withoutSecret } = wanted;
  const problem = whyNotStarted(wanted);
  return (
    <Confirm
      title={running === null ? 'Start a backup' : 'Change the backup'}
      action={running === null ? 'Start' : 'Replace the settings'}
      isDangerous={running !== null}
      blocked={blocked ?? problem}
      {...(problem === null && { snippets: startBackupSnippets(withoutSecret) })}
      onClose={onClose}
      onConfirm={async () => {
        await send(calls.startBackup(wanted));
        onStarted();
        showToast(`The backup to ${wanted.address} has begun`);
      }}
    >
      {running !== null && (
        <p>
          With another target, nothing more is copied to <code>{running}</code>. With a shorter retention, older files
          are deleted.
          {isS3(running) &&
            ' In the same bucket, an S3 field that you leave empty or at its default keeps its current setting. ' +
              'To remove a setting, stop the backup first.'}
        </p>
      )}
      <Field
        label="Target"
        {...field('address')}
        placeholder="s3://bucket/prefix"
        isFirst
        hint="An S3 bucket, or a folder such as /mnt/backup that all nodes share. The backup contains all data and the password hashes."
      />
      <Field
        label="Keep"
        {...field('keep')}
        hint="Leave empty for the last retention, or else 7d,4w,12m. With 7d,4w,12m you can restore to any second of the last 7 days, and to weekly full backups for 4 weeks and monthly ones for 12 months."
      />
      <Field label="Full backup every" {...field('baseEvery')} />
      <Field
        label="Encryption key"
        {...field('key')}
        hint="The id of the key that encrypts the backup, or “plain” for no encryption. All nodes must have this key (see “cairn key status”). Required if the nodes encrypt their data. You cannot change it later for the same target."
      />
      {isS3(wanted.address) && (
        <S3Fields
          field={field}
          secretHint="All nodes store the secret, unencrypted unless they encrypt their data. Prefer an IAM role, or an access key that is limited to this bucket."
        >
          <Select
            label="Addressing"
            value={field('addressing').value as keyof typeof ADDRESSING}
            options={ADDRESSING}
            onChange={field('addressing').onInput}
          />
        </S3Fields>
      )}
    </Confirm>
  );
}

function isS3(address: string): boolean {
  return address.startsWith('s3://');
}

/** Without the empty fields, and without those that the form does not show for this target. */
function filledIn({ address, keep, baseEvery, key, ...store }: BackupPlan): BackupPlan {
  const fields = Object.entries({ keep, baseEvery, key, ...(isS3(address.trim()) && store) });
  const filled = fields.map(([name, value = '']) => [name, value.trim()] as const).filter(([, value]) => value !== '');
  return { address: address.trim(), ...Object.fromEntries(filled) };
}

function whyNotStarted({ address, key = 'plain', accessKeyId, secretAccessKey }: BackupPlan): string | null {
  if (!/^(?:\/|s3:\/\/.|file:\/\/\/)/.test(address)) return 'Type a target first: s3://bucket/prefix or /folder';
  if (!/^(?:[0-9a-f]{8}|plain)$/.test(key)) return 'Type the id of the encryption key, 8 hex digits, and not the key';
  return (accessKeyId === undefined) === (secretAccessKey === undefined)
    ? null
    : 'Enter both the access key ID and the secret, or neither';
}
