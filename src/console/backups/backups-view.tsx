import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Backup } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { clusterNow } from '../api/cluster-time.ts';
import { isLoginNeeded, send } from '../api/request.ts';
import { sentenceOf } from '../cluster/backup-state.tsx';
import { backupPoller } from '../cluster/current-cluster.ts';
import { backupStatusSnippets, startBackupSnippets, stopBackupSnippets } from '../code/admin-snippets.ts';
import { CodeButton } from '../code/code-button.tsx';
import { Button } from '../parts/button.tsx';
import { Card } from '../parts/card.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { PageHead } from '../parts/page-head.tsx';
import { Failure, PendingPage } from '../parts/states.tsx';
import { showToast } from '../parts/toasts.tsx';
import { duration } from '../parts/text.ts';
import { session, useAccessBlocked } from '../state/session.ts';
import { isEncrypted, RestoreCommands } from './restore-commands.tsx';
import { planOf, StartDialog } from './start-dialog.tsx';

const NO_BACKUP = 'A backup copies all keys once a day, and the changes every 5 s. You can restore to any second.';
const HEADLINES = {
  none: ['warning', 'There is no backup'],
  starting: ['moving', 'The backup is starting'],
  copying: ['moving', 'The backup is copying all keys'],
  following: ['good', 'The backup follows every change'],
  trouble: ['bad', 'The backup is failing'],
  unknown: ['stale', 'The state of the backup is not known'],
} as const;

export function BackupsView(): JSX.Element {
  const backup = backupPoller.value.value;
  const error = backupPoller.error.value;
  const again = (): void => void backupPoller.refresh();
  const [dialog, setDialog] = useState<'start' | 'stop' | null>(null);
  const blocked = useAccessBlocked('backup');
  const close = (): void => setDialog(null);

  if (backup === null) return <PendingPage what="the backup" error={error} onRetry={again} />;
  const { address } = backup;
  const [level, headline] = HEADLINES[error === null ? stateOf(backup) : 'unknown'];
  return (
    <main class="page admin">
      <PageHead level={level} title={headline} text={address === null ? NO_BACKUP : sentenceOf(backup, clusterNow())}>
        {session.value?.initialized === true && session.value.user === null && (
          <Button onClick={() => (isLoginNeeded.value = true)}>Log in</Button>
        )}
        <Button kind={address === null ? 'primary' : 'plain'} blocked={blocked} onClick={() => setDialog('start')}>
          {address === null ? 'Start a backup' : 'Change'}
        </Button>
        {address !== null && (
          <Button blocked={blocked} onClick={() => setDialog('stop')}>
            Stop
          </Button>
        )}
        <CodeButton
          actions={() => [
            ['Get the status', backupStatusSnippets()],
            ['Start', startBackupSnippets(address === null ? { address: 's3://BUCKET/PREFIX' } : planOf(backup))],
            ['Stop', stopBackupSnippets()],
          ]}
        />
      </PageHead>
      {error !== null && <Failure error={error} isSmall />}
      {typeof backup.trouble === 'string' && (
        <p class="failure" role="alert">
          {backup.trouble}
        </p>
      )}
      {backup.warning !== undefined && <p class="warning">{backup.warning}</p>}
      {address !== null && <Plan backup={backup} />}
      <RestoreCommands backup={backup} />
      {dialog === 'start' && <StartDialog backup={backup} blocked={blocked} onStarted={again} onClose={close} />}
      {dialog === 'stop' && address !== null && (
        <Confirm
          title="Stop the backup"
          action="Stop the backup"
          isDangerous
          blocked={blocked}
          snippets={stopBackupSnippets()}
          onClose={close}
          onConfirm={async () => {
            await send(calls.stopBackup);
            again();
            showToast(`Stopped. The files stay in ${address}`);
          }}
        >
          <p>
            Changes made after the backup stops can't be restored. The files stay in <code>{address}</code>, and are no
            longer deleted automatically.
          </p>
        </Confirm>
      )}
    </main>
  );
}

function stateOf({ address, state = 'starting', trouble }: Backup): keyof typeof HEADLINES {
  return address === null ? 'none' : typeof trouble === 'string' ? 'trouble' : state;
}

function Plan({ backup }: { readonly backup: Backup }): JSX.Element {
  const { address, endpoint, keep, baseEverySeconds, node } = backup;
  const facts = [
    ['Target', address],
    ['Endpoint', endpoint],
    ['Encryption', isEncrypted(backup) ? `key ${backup.key}` : 'none'],
    ['Server-side encryption', backup.sse],
    ['KMS key', backup.sseKmsKeyId],
    ['Keeps', keep],
    ['Full backup every', baseEverySeconds === undefined ? null : duration(baseEverySeconds * 1000)],
    ['Runs on', node],
  ].filter(([, value]) => typeof value === 'string');
  return (
    <Card name="plan" title="Settings">
      <dl class="card-body settings">
        {facts.map(([name, value]) => (
          <div key={name}>
            <dt class="note">{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
    </Card>
  );
}
