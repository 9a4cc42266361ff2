/**
 * Restores the keys with a prefix to a past state, from the MVCC history of the nodes.
 *
 * The nodes discard old versions while the command runs. So the command copies all values that it needs before its
 * first write, and either finds the whole past state or changes nothing. Each write is conditional on the key being
 * unchanged since the comparison.
 */
import { revisionOf, type Moment } from '../../input/moment-option.js';
import { differences, type Difference } from '../../../streams/backup/restore/differences.js';
import { KeyRevisions } from '../../../streams/backup/restore/key-revisions.js';
import type { PastPages } from '../../../streams/backup/restore/past-state.js';
import { etcdKindOf } from '../../../base/etcd-keys.js';
import { prefixRange, covers, without } from '../../../base/key-ranges.js';
import { HistoryGoneError, type CairnClient } from '../../../client/index.js';
import { KeyCount } from './conditional-writes.js';
import { presentKeys, revisionNow } from './present-keys.js';
import { report, sayChanges, sayIfNoKeys, sayKeys } from './restore-report.js';
import { bytesOf, writeDifferences, type WriteOptions, type Written } from './write-past.js';
import { commandName } from '../../command-name.js';
import { withClient } from '../../connect/connection.js';
import type { SettingsOptions } from './restore-settings.js';
import { beforeEndBySignal } from '../../process/end-signals.js';
import { EXIT_CODES, messageOf, missingRight, NotServingError, ReportedError } from '../../exit-code.js';
import { keyCell, say, timeOf, type Terminal } from '../../terminal/output.js';
import { startProgress } from '../../terminal/progress.js';
import { agrees } from '../../terminal/questions.js';
import { keyspaceRevision } from '../etcd/keyspace-calls.js';
import { checkNoImportAt } from '../etcd/keyspace-history.js';
import { Spool } from '../transfer/spool.js';
import { SchemaGate } from './schema-gate.js';
import { WriteProbe } from './write-probe.js';

export type RestorePrefixOptions = SettingsOptions & {
  readonly prefix: string;
  readonly at: number;
  readonly dryRun?: true;
  readonly yes?: true;
};

export async function restorePrefix(
  terminal: Terminal,
  given: Omit<RestorePrefixOptions, 'at'> & { readonly at: Moment },
): Promise<void> {
  const { prefix, dryRun: isDry = false } = given;
  await withClient({ ...given, isBulk: true }, async (client) => {
    const at = revisionOf(given.at);
    const options = { ...given, at };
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
  #differing = 0;
  #untouched = 0;
  #hasEtcdKeyspace: boolean | null = null;

  constructor(terminal: Terminal, client: CairnClient, options: RestorePrefixOptions, beganAt: number) {
    this.#terminal = terminal;
    this.#client = client;
    this.#options = options;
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
    const past = {
      changed: new KeyRevisions(),
      unchanged: () => this.#pastItems(nowMs, expired),
      async *lastChanges() {},
    };
    let isImportChecked = false;
    const progress = startProgress(this.#terminal, 'comparing', 0);
    try {
      for await (const page of differences(past, presentKeys(this.#client, span), nowMs)) {
        progress.update(this.#differing + this.#untouched);
        for (const difference of page) {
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
          await this.#differences.add(difference, bytesOf(difference));
        }
      }
    } catch (error) {
      throw error instanceof HistoryGoneError ? this.#tooEarly(error) : error;
    } finally {
      progress.stop();
    }
    say(this.#terminal, `restoring ${JSON.stringify(prefix)} as it was at ${timeOf(at)}, revision ${at}`);
    sayKeys(this.#terminal, 'treated as absent, because they have since expired:', expired);
    if (this.#hasEtcdKeyspace)
      say(
        this.#terminal,
        "a restore with --at does not bring back etcd's leases or key versions; restore a backup to get them",
      );
  }

  async write(isDry: boolean): Promise<Written> {
    const tell = (text: string): void => say(this.#terminal, text);
    // The advice has the revision, because a relative time such as 5m means something else in a later run.
    const again = `Run the command again with --at ${this.#options.at} to continue`;
    const progress = startProgress(this.#terminal, isDry ? 'checking' : 'restore', this.#differing);
    const forgetSignals = beforeEndBySignal(() => {
      progress.stop();
      if (!isDry) tell(`the restore stopped before the end. ${again}`);
    });
    try {
      const options = { beganAt: this.beganAt, isSameCluster: true, isDry, progress, say: tell, ...this.#checks(tell) };
      const result = await writeDifferences(this.#client, this.#differences.pages(), options);
      result.same.count += this.#untouched;
      return result;
    } catch (error) {
      if (!(error instanceof NotServingError)) throw error;
      throw new NotServingError(`${error.message}. ${again}`, { cause: error });
    } finally {
      forgetSignals();
      progress.stop();
    }
  }

  close(): Promise<void> {
    return this.#differences.close();
  }

  /** How --dry-run finds the keys that the nodes would refuse. */
  #checks(tell: (text: string) => void): Pick<WriteOptions, 'gate' | 'probe'> {
    if (this.#options.dryRun !== true || this.obstacle !== null) return {};
    const http = this.#options.unnamed.includes('http') ? null : this.#options;
    const gate = new SchemaGate({
      past: [],
      scope: 'prefix',
      whyUnchangeable: 'a restore with --at never changes schemas',
      http,
      say: tell,
    });
    return { gate, probe: new WriteProbe(this.#client) };
  }

  async *#pastItems(nowMs: number, expired: KeyCount): PastPages {
    const { prefix, at } = this.#options;
    for await (const { keyBytes, revision, bytes, contentType, expiresAt } of this.#client.rangeRaw({ prefix, at })) {
      if (expiresAt !== undefined && expiresAt.getTime() <= nowMs) expired.add(keyBytes);
      // A view would keep its whole page of the range in memory.
      const value = { bytes: Buffer.from(bytes), contentType, ...(expiresAt !== undefined && { expiresAt }) };
      yield [{ key: Buffer.from(keyBytes), revision, value }];
    }
  }

  #tooEarly(error: HistoryGoneError): Error {
    const backup = `\`${commandName(this.#terminal.environment)} restore BACKUP --to WHEN --prefix PREFIX\``;
    const found = `It does not reach back to ${timeOf(this.#options.at)}, so nothing was changed`;
    const remedy = `Choose a later time, such as the revision that \`del --prefix\` printed, or a backup: ${backup}`;
    return new Error(`${messageOf(error)}. ${found}. ${remedy}`, { cause: error });
  }
}
