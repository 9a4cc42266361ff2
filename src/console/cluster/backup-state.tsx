import type { JSX } from 'preact';
import type { Backup } from '../../client/management/bodies.ts';
import { ago, clockTime, count } from '../parts/text.ts';
import { backupPoller } from './current-cluster.ts';

/** Renders nothing if the user may not see the backup. */
export function BackupState(): JSX.Element | null {
  const { value } = backupPoller.value;
  if (value === null) return null;
  return (
    <section class="card" aria-labelledby="backup-title">
      <h2 id="backup-title">Backup {value.address !== null && <small>in {value.address}</small>}</h2>
      <p class="note">{sentenceOf(value, Date.now())}</p>
      {typeof value.trouble === 'string' && <p class="note warning">{value.trouble}</p>}
      {value.warning !== undefined && <p class="note warning">{value.warning}</p>}
    </section>
  );
}

export function sentenceOf({ address, state, restorableUntil, copiedKeys = 0 }: Backup, nowMs: number): string {
  if (address === null)
    return 'There is no backup yet. Start a continuous backup with “cairn backup start s3://bucket/prefix”.';
  const copying = state === 'copying' ? ` ${count(copiedKeys, 'key')} of a new full backup copied so far.` : '';
  if (restorableUntil === null || restorableUntil === undefined) return `Nothing can be restored yet.${copying}`;
  const untilMs = Date.parse(restorableUntil);
  return `Everything up to ${clockTime(untilMs)}, ${ago(untilMs, nowMs)}, can be restored.${copying}`;
}
