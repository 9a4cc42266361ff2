/**
 * Restores the keys with a prefix to a past state, from the MVCC history of the nodes.
 *
 * The nodes discard old versions while the command runs. So the command copies all values that it needs before its
 * first write, and either finds the whole past state or changes nothing. Each write is conditional on the key being
 * unchanged since the comparison.
 */
import { revisionOf, type Moment } from '../../input/moment-option.ts';
import { PAGE_ITEMS, type PastItem } from '../../../streams/backup/format/file-reader.ts';
import { differences, type Difference } from '../../../streams/backup/restore/differences.ts';
import { KeyRevisions } from '../../../streams/backup/restore/key-revisions.ts';
import type { PastPages } from '../../../streams/backup/restore/past-state.ts';
import { etcdKindOf } from '../../../base/etcd-keys.ts';
import { prefixRange, covers, without } from '../../../base/key-ranges.ts';
import { HistoryGoneError, type CairnClient } from '../../../client/index.ts';
import { KeyCount } from './conditional-writes.ts';
import { presentKeys, revisionNow } from './present-keys.ts';
import { report, sayChanges, sayIfNoKeys, sayKeys } from './restore-report.ts';
import { differenceBytes, type Written } from './write-past.ts';
import { commandName } from '../../command-name.ts';
import { withClient } from '../../connect/connection.ts';
import type { SettingsOptions } from './restore-settings.ts';
import { EXIT_CODES, messageOf, missingRight, ReportedError } from '../../exit-code.ts';
import { keyCell, say, timeOf, type Terminal } from '../../terminal/output.ts';
import { startProgress } from '../../terminal/progress.ts';
import { agrees } from '../../terminal/questions.ts';
import { keyspaceRevision } from '../etcd/keyspace-calls.ts';
import { checkNoImportAt } from '../etcd/keyspace-history.ts';
import { Spool } from '../transfer/spool.ts';
import { LockFilter } from './lock-filter.ts';
import { restoreInto, type IntoOptions } from './restore-into.ts';
import { writeCompared } from './write-compared.ts';

const PAGE_BYTES = 1 << 20;

export type RestorePrefixOptions = SettingsOptions &
  IntoOptions & {
    readonly prefix: string;
    readonly at: number;
    readonly dryRun?: true;
    readonly yes?: true;
  };

export async function restorePrefix(
  terminal: Terminal,
  given: Omit<RestorePrefixOptions, 'at'> & { readonly at: Moment },
): Promise<void> {
  const { prefix, into, dryRun: isDry = false } = given;
  await withClient({ ...given, isBulk: true }, async (client) => {
    const at = revisionOf(given.at);
    const options = { ...given, at };
    if (into !== undefined) {
      sayRestoring(terminal, options);
      const state = { revision: at, timeMs: 0, pages: pastPages(terminal, client, options) };
      return restoreInto(terminal, client, state, { ...options, into });
    }
    const restore = new PrefixRestore(terminal, client, options, await revisionNow(client, Buffer.from(prefix)));
    try {
      await restore.compare();
      const plan = await restore.write(true);
      sayIfNoKeys(terminal, prefix, plan);
      if (isDry || plan.written.count + plan.deleted.count === 0)
        return await report(terminal, plan, isDry, at, restore.obstacle);
      sayChanges(terminal, 'will', plan);
      if (terminal.stdin.isTTY === true && options.yes !== true && !(await agrees(terminal, 'Restore them?'))) {
        say(terminal, 'Nothing was changed.');
        throw new ReportedError(EXIT_CODES.error);
      }
      say(terminal, `the same command with --at ${restore.beganAt} undoes this`);
      await report(terminal, await restore.write(false), false, at);
    } finally {
      await restore.close();
    }
  });
}

class PrefixRestore {
  /** The revision at which the restore began. A key with a higher revision is left alone. */
  readonly beganAt: number;
  /** Why the restore would not begin. A dry run first shows what differs. */
  obstacle: Error | null = null;
  readonly #terminal: Terminal;
  readonly #client: CairnClient;
  readonly #options: RestorePrefixOptions;
  /** The keys whose current revision differs from their revision in the past state. */
  readonly #differences = new Spool<Difference>();
  readonly #locks: LockFilter;
  #differing = 0;
  #untouched = 0;
  #hasEtcdKeyspace: boolean | null = null;

  constructor(terminal: Terminal, client: CairnClient, options: RestorePrefixOptions, beganAt: number) {
    this.#terminal = terminal;
    this.#client = client;
    this.#options = options;
    this.#locks = new LockFilter(client, options.at);
    this.beganAt = beganAt;
  }

  /**
   * Compares the past with the present. Throws if the history is too short, the user may not write a key, or the past
   * has an incomplete etcd keyspace.
   */
  async compare(): Promise<void> {
    const { prefix, at, dryRun } = this.#options;
    const span = prefixRange(prefix);
    const { write } = await this.#client.rights();
    const forbidden = without(span, write);
    const nowMs = Date.now();
    const expired = new KeyCount();
    const pages = pastPages(this.#terminal, this.#client, this.#options);
    const past = {
      changed: new KeyRevisions(),
      async *unchanged() {
        for await (const page of pages) {
          for (const { key, value } of page) if ((value!.expiresAt?.getTime() ?? Infinity) <= nowMs) expired.add(key);
          yield page;
        }
      },
      async *lastChanges() {},
    };
    let isImportChecked = false;
    const progress = startProgress(this.#terminal, 'comparing', 0);
    try {
      for await (const page of differences(past, presentKeys(this.#client, span), nowMs)) {
        progress.update(this.#differing + this.#untouched);
        for (const difference of await this.#locks.withoutLocks(page)) {
          const { key, revision } = difference.past;
          if (revision === difference.nowRevision) {
            this.#untouched++;
            continue;
          }
          const etcdKind = etcdKindOf(key);
          if (etcdKind !== null) this.#hasEtcdKeyspace ??= (await keyspaceRevision(this.#client)) !== null;
          if (etcdKind === 'reserved' && this.#hasEtcdKeyspace) continue;
          if (etcdKind === 'key' && this.#hasEtcdKeyspace && !isImportChecked) {
            await checkNoImportAt(this.#terminal, this.#client, at);
            isImportChecked = true;
          }
          if (covers(forbidden, key)) {
            this.obstacle ??= missingRight('write', `write the key ${JSON.stringify(keyCell(key))}`);
            if (dryRun !== true) throw this.obstacle;
          }
          this.#differing++;
          await this.#differences.add(difference, differenceBytes(difference));
        }
      }
    } finally {
      progress.stop();
    }
    sayRestoring(this.#terminal, this.#options);
    sayKeys(this.#terminal, 'treated as absent, because they have since expired:', expired);
    if (this.#hasEtcdKeyspace)
      say(
        this.#terminal,
        "a restore with --at does not bring back etcd's leases or key versions; restore a backup to get them",
      );
  }

  async write(isDry: boolean): Promise<Written> {
    // The advice has the revision, because a relative time such as 5m means something else in a later run.
    const again = `Run the command again with --at ${this.#options.at} to continue`;
    const checksWrites = this.#options.dryRun === true && this.obstacle === null;
    const run = { total: this.#differing, beganAt: this.beganAt, isDry, checksWrites, again };
    const result = await writeCompared(this.#terminal, this.#client, this.#differences, { ...this.#options, ...run });
    result.same.count += this.#untouched;
    return { ...result, locks: this.#locks };
  }

  close(): Promise<void> {
    return this.#differences.close();
  }
}

/** Reads the keys with the prefix from the history. */
async function* pastPages(terminal: Terminal, client: CairnClient, { prefix, at }: RestorePrefixOptions): PastPages {
  const page: PastItem[] = [];
  let pageBytes = 0;
  try {
    for await (const { keyBytes, revision, bytes, contentType, expiresAt } of client.rangeRaw({ prefix, at })) {
      // A view would keep its whole page of the range in memory.
      const value = { bytes: Buffer.from(bytes), contentType, ...(expiresAt !== undefined && { expiresAt }) };
      pageBytes += bytes.length;
      if (page.push({ key: Buffer.from(keyBytes), revision, value }) < PAGE_ITEMS && pageBytes < PAGE_BYTES) continue;
      pageBytes = 0;
      yield page.splice(0);
    }
    yield page;
  } catch (error) {
    if (!(error instanceof HistoryGoneError)) throw error;
    const backup = `\`${commandName(terminal.environment)} restore BACKUP --to WHEN --prefix PREFIX\``;
    const found = `It does not reach back to ${timeOf(at)}, so nothing was changed`;
    const remedy = `Choose a later time, such as the revision that \`del --prefix\` printed, or a backup: ${backup}`;
    throw new Error(`${messageOf(error)}. ${found}. ${remedy}`, { cause: error });
  }
}

function sayRestoring(terminal: Terminal, { prefix, at }: RestorePrefixOptions): void {
  say(terminal, `restoring ${JSON.stringify(prefix)} as it was at ${timeOf(at)}, revision ${at}`);
}
