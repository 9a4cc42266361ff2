// `cairn patch`, `cairn update` and `cairn del` with --filter: count the matching keys, ask, and change them.

import { rawUpdateOne } from '../../../client/bulk.ts';
import { ClientError, FilteredWriteError } from '../../../client/errors.ts';
import type { CairnClient, DeleteManyOptions, FilteredWriteResult, PatchManyOptions } from '../../../client/index.ts';
import { changedText, ZERO_TOTALS } from '../../../client/management/filtered-write-totals.ts';
import { EXIT_CODES, NotFoundError, ReportedError, UsageError } from '../../exit-code.ts';
import { entryLine, printable, say, warn, write, writeRecord, type Terminal } from '../../terminal/output.ts';
import { startProgress } from '../../terminal/progress.ts';
import { confirm, requireYesOrTerminal } from '../../terminal/questions.ts';
import { withSelection, type SelectionFlags } from './query-options.ts';
import { printValueTable } from './value-table.ts';

export interface FilterFlags {
  readonly filter?: string;
  readonly dryRun?: true;
  readonly ifUnchangedSince?: number;
  readonly runId?: string;
  readonly timeout?: number;
  readonly yes?: true;
  readonly one?: true;
  readonly sort?: string[];
}

type Flags = SelectionFlags & FilterFlags & { readonly ttl?: number; readonly keyBase64?: true };
type Send = (options: Pick<PatchManyOptions, 'dryRun' | 'runId' | 'onProgress'>) => Promise<FilteredWriteResult>;
type Change = { readonly kind: 'patch' | 'update'; readonly json: Buffer } | { readonly kind: 'delete' };

const WORDS = {
  patch: { question: 'Patch', progress: 'patching' },
  update: { question: 'Update', progress: 'updating' },
  delete: { question: 'Delete', progress: 'deleting' },
} as const;

export async function runFilteredWrite(
  terminal: Terminal,
  prefix: string,
  change: Change,
  flags: Flags,
): Promise<void> {
  requireTextPrefix(flags);
  if (!flags.dryRun) requireYesOrTerminal(terminal, flags);
  await withSelection(terminal, prefix, flags.filter, flags, async (client, { filter }) => {
    const send = senderOf(client, { prefix, filter: filter! }, change, flags);
    const counted = await countMatches(send, flags);
    const { matched, skipped, failed, revision, runId } = counted;
    if (flags.dryRun) {
      await writeRecord(terminal, flags.output, { matched, skipped, revision, ...(failed > 0 && { failed }) });
      return listFailures(terminal, counted);
    }
    // There is nothing to confirm, so the command must not change keys that match a moment later.
    if (matched === skipped + failed) return report(terminal, counted, flags);
    if (!flags.yes) {
      listFailures(terminal, counted);
      // The total reveals a filter that matches everything, such as $ne with a misspelled path.
      const { count } = await client.count({ prefix });
      const keys = prefix === '' ? 'keys of the store' : `keys that begin with ${printable(JSON.stringify(prefix))}`;
      await confirm(
        terminal,
        flags,
        `${WORDS[change.kind].question} ${matched - skipped - failed} of the ${count} ${keys}?`,
      );
    }
    const advice = adviceFor(counted);
    // This is printed first, because a killed command could not print it.
    if (advice !== null) say(terminal, `If this run is interrupted, repeat it ${advice}.`);
    const progress = startProgress(terminal, WORDS[change.kind].progress, matched);
    let reached = ZERO_TOTALS;
    const onProgress = (total: FilteredWriteResult): void => {
      reached = total;
      progress.update(total.matched);
    };
    const result = await send({ onProgress, ...(runId && { runId }) })
      .finally(() => progress.stop())
      .catch((error: unknown) => {
        if (error instanceof FilteredWriteError) return error.result;
        listFailures(terminal, reached);
        // A cancelled step reports no counts.
        if (!(error instanceof ClientError)) reached = { ...reached, mayHaveChangedMore: true };
        say(terminal, `The command stopped after ${changedText(reached)} of ${matched} keys.`);
        if (advice !== null) say(terminal, `To continue, repeat it ${advice}.`);
        throw error;
      });
    return report(terminal, result, flags);
  });
}

export async function runUpdateOne(terminal: Terminal, prefix: string, update: Buffer, flags: Flags): Promise<void> {
  const { sort, ttl, output } = flags;
  requireTextPrefix(flags);
  await withSelection(terminal, prefix, flags.filter, flags, async (client, { filter }) => {
    const given = { ...(sort && { sort }), ...(ttl !== undefined && { ttlSeconds: ttl }) };
    const item = await rawUpdateOne(client, { prefix, filter: filter!, update, ...given });
    if (item === null) throw new NotFoundError('key_not_found: no key matches the filter');
    if (output === 'table') return printValueTable(terminal, [item], { showsExpiry: true });
    return write(
      terminal,
      output === 'raw' ? `${Buffer.from(item.bytes).toString()}\n` : entryLine(item.keyBytes, item),
    );
  });
}

function requireTextPrefix({ keyBase64 }: Flags): void {
  if (keyBase64) throw new UsageError('--filter cannot be combined with --key-base64; give the prefix as text');
}

async function countMatches(send: Send, { runId }: Flags): Promise<FilteredWriteResult> {
  const counted = await send({ dryRun: true, ...(runId !== undefined && { runId }) });
  // A dry run applies the patch to values that the interrupted run has patched already, and may fail for those.
  return runId === undefined ? counted : { ...counted, failed: 0, failures: [] };
}

/** Says how to repeat an update or a JSON patch without patching a key twice. Other changes are idempotent, and get null. */
function adviceFor({ runId }: FilteredWriteResult): string | null {
  return runId === undefined
    ? null
    : `with --run-id ${runId} within 24 hours, so that each key is changed exactly once`;
}

function senderOf(client: CairnClient, selection: DeleteManyOptions, change: Change, flags: Flags): Send {
  const { ifUnchangedSince, timeout, ttl } = flags;
  const given = { ...selection, ...(ifUnchangedSince && { ifUnchangedSince }), ...(timeout && { timeout }) };
  if (change.kind === 'delete') return (options) => client.deleteMany({ ...given, ...options });
  const withTtl = { ...given, ...(ttl !== undefined && { ttlSeconds: ttl }) };
  if (change.kind === 'update') return (options) => client.updateMany({ ...withTtl, ...options, update: change.json });
  return (options) => client.patchMany({ ...withTtl, ...options, patch: change.json });
}

async function report(
  terminal: Terminal,
  result: FilteredWriteResult,
  { output, ifUnchangedSince }: Flags,
): Promise<void> {
  const { changed, matched, skipped, failed, revision } = result;
  await writeRecord(terminal, output, { changed, matched, skipped, failed, revision });
  if (result.mayHaveChangedMore) say(terminal, 'A response was lost, so the counts may omit some changed keys.');
  if (ifUnchangedSince !== undefined && skipped > 0) {
    warn(
      terminal,
      `${skipped} matching keys were skipped, because they were written after revision ${ifUnchangedSince}`,
    );
  }
  listFailures(terminal, result);
  if (failed > 0) throw new ReportedError(EXIT_CODES.error);
}

function listFailures(terminal: Terminal, { failed, failures }: FilteredWriteResult): void {
  for (const { key, code, message } of failures) say(terminal, printable(`${key}: ${code}: ${message}`));
  if (failed > failures.length) say(terminal, `and ${failed - failures.length} more`);
}
