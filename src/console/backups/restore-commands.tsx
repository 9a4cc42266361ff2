import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Backup } from '../../client/management/bodies.ts';
import { backupFilesCommand } from '../code/admin-snippets.ts';
import { Code } from '../code/code-block.tsx';
import { Card } from '../parts/card.tsx';
import { Checkbox, Field, Select } from '../parts/fields.tsx';
import { clockTime } from '../parts/text.ts';

const SCOPES = {
  new: 'Everything, into a new cluster',
  prefix: 'A prefix, in a running cluster',
  all: 'Everything, in a running cluster',
};

/**
 * The `cairn` command reads the files of a backup itself, and no node does. So the page can only
 * write the command.
 */
export function RestoreCommands({ backup }: { readonly backup: Backup }): JSX.Element {
  const [scope, setScope] = useState<keyof typeof SCOPES>('new');
  const [typedTarget, setTarget] = useState('');
  const [prefix, setPrefix] = useState('');
  // The time is null while it is typed only in part.
  const [time, setTime] = useState<string | null>('');
  // Such a field has the value '', as an empty one has, and it fires no input event.
  const readTime = ({ currentTarget: input }: { readonly currentTarget: HTMLInputElement }): void =>
    setTime(input.validity.valid ? input.value : null);
  const [isDryRun, setDryRun] = useState(true);
  const [hasUsers, setUsers] = useState(false);
  const target = backup.address ?? (typedTarget.trim() || 'TARGET');
  const timeMs = new Date(time ?? '').getTime();
  const to = Number.isNaN(timeMs) ? 'newest' : new Date(timeMs).toISOString();
  const untilMs = Date.parse(backup.restorableUntil ?? '');
  const keys = { 'key-file': isEncrypted(backup) && 'KEY_FILE' };
  const placeholders = {
    TARGET: "the backup's folder or S3 address",
    PREFIX: 'the prefix of the keys to restore',
    KEY_FILE: `the path of a file that contains the encryption key ${backup.key}`,
    NEW_CLUSTER_URL: 'the URL of a node of the new cluster',
  };
  const restore = backupFilesCommand('restore', target, backup.endpoint, {
    to,
    prefix: scope === 'prefix' && (prefix || 'PREFIX'),
    all: scope === 'all',
    'with-users': scope !== 'prefix' && hasUsers,
    'dry-run': isDryRun,
    ...keys,
    url: scope === 'new' ? 'NEW_CLUSTER_URL' : location.origin,
  });
  return (
    <>
      <Card name="restore" title="Restore">
        <div class="card-body">
          <div class="field-row">
            {backup.address === null && (
              <Field
                label="Target of an earlier backup"
                value={typedTarget}
                onInput={setTarget}
                placeholder="s3://bucket/prefix"
              />
            )}
            <Select label="What" value={scope} options={SCOPES} onChange={setScope} />
            {scope === 'prefix' && <Field label="Prefix" value={prefix} onInput={setPrefix} placeholder="user:" />}
            <label class="field">
              <span>Time to restore (empty for the latest)</span>
              <input
                type="datetime-local"
                step={1}
                max="9999-12-31T23:59:59"
                onInput={readTime}
                onKeyUp={readTime}
                onBlur={readTime}
              />
            </label>
          </div>
          <Checkbox isChecked={isDryRun} onChange={setDryRun}>
            Only show what would change
          </Checkbox>
          {scope !== 'prefix' && (
            <Checkbox isChecked={hasUsers} onChange={setUsers}>
              Users and roles too
            </Checkbox>
          )}
          {time === null ? (
            <p class="warning" role="alert">
              The time is incomplete. Fill in all its parts, or clear them for the latest state.
            </p>
          ) : (
            <Code text={restore} label="Copy the command to restore" placeholders={placeholders} />
          )}
          {timeMs > untilMs && <p class="warning">The backup reaches only up to {clockTime(untilMs)} so far.</p>}
          {scope !== 'new' && (
            <p class="warning">
              The restore deletes the keys that did not exist at the chosen time.
              {time === '' && ' To undo a mistake, choose a time before it: the newest state may include it.'}
            </p>
          )}
          <p class="note">
            Run it on a machine that can read the target. It writes to the cluster that <code>--url</code> names.
            {backup.address === null && ' For an encrypted backup, add --key-file.'}
          </p>
        </div>
      </Card>
      <Card name="files" title="Check the files">
        <div class="card-body">
          <p>List all times that can be restored:</p>
          <Code
            text={backupFilesCommand('backup list', target, backup.endpoint, keys)}
            label="Copy the command to list"
          />
          <p>Restore into a temporary node, and compare counts and checksums:</p>
          <Code
            text={backupFilesCommand('backup verify', target, backup.endpoint, keys)}
            label="Copy the command to verify"
          />
        </div>
      </Card>
    </>
  );
}

export function isEncrypted({ key = 'plain' }: Backup): boolean {
  return key !== 'plain';
}
