import { errorOrThrow } from '../../base/errors.ts';
import type { LogFields } from '../../base/logger.ts';
import type { IndexJson } from '../../base/query-json.ts';
import type { Revision } from '../../base/times.ts';
import { RpcEndpoint } from '../../replication/cluster/leader-rpc.ts';
import type { Index, IndexDefinition } from '../commands/index-rows.ts';
import { unlessDamaged } from '../../replication/groups/damage-refusal.ts';
import type { Group } from '../../replication/groups/group.ts';
import { indexNotFound, meaningOf, parseIndexDefinition, type NewIndex } from '../index-catalog/index-definitions.ts';
import { withCatalogFence, type CatalogFence } from '../schemas/catalog-fence.ts';
import { ChangeLog } from '../schemas/change-log.ts';
import { indexNamed, withIndex, withoutIndex } from '../schemas/schema-set.ts';
import type { Writer } from '../writes/writer.ts';
import { indexesInService, isTextIndex, ordersTimesFrom, successorOf } from '../index-catalog/conversion.ts';
import { IndexBuilder, type BuilderStats, type IndexBuilderOptions } from './index-builder.ts';
import { IndexConverter, type IndexConverterOptions } from './index-converter.ts';
import { ReplicaIndexes } from './replica-indexes.ts';
import { INDEX_PROGRESS, type ProgressRequest, type ProgressResponse } from './requests.ts';

export type IndexTuning = Pick<IndexBuilderOptions, 'stepKeys'>;

export interface IndexesOptions
  extends
    Omit<IndexBuilderOptions, 'replicas'>,
    Pick<IndexConverterOptions, 'setting' | 'features' | 'historyWindowMs'> {
  readonly writer: Writer;
}

export interface IndexStats extends BuilderStats {
  /** The index rows that the leaders of this node have appended, deletions included. */
  readonly rowsWritten: number;
}

/** The partitions in which an index is ready, and the revision from which it is whole in all of them. */
interface Progress {
  readonly partitions: Set<number>;
  wholeFrom: Revision;
}

/** The timeout for a node to report its progress. Slower nodes are left out. */
const ASK_MS = 1_000;

/** The secondary indexes of the cluster ([how they work](README.md)). It checks no rights. */
export class Indexes {
  readonly #options: IndexesOptions;
  readonly #replicas: ReplicaIndexes;
  readonly #builder: IndexBuilder;
  readonly #converter: IndexConverter;
  readonly #endpoint: RpcEndpoint<ProgressRequest, ProgressResponse>;

  constructor(options: IndexesOptions) {
    this.#options = options;
    this.#replicas = new ReplicaIndexes(options.engine, options.known);
    this.#builder = new IndexBuilder({ ...options, replicas: this.#replicas });
    this.#converter = new IndexConverter(options, (ids) => this.#wholeFrom(ids));
    this.#endpoint = new RpcEndpoint(options, INDEX_PROGRESS, ASK_MS, ({ ids }) => this.#progressHere(ids));
  }

  /** Resumes the builds and removals of the partitions that this node leads, and a conversion. */
  start(): void {
    const wake = (): void => {
      this.#builder.wake();
      this.#converter.wake();
    };
    this.#options.known.onChanged = wake;
    wake();
  }

  close(): void {
    this.#builder.close();
    this.#converter.close();
  }

  get stats(): IndexStats {
    return { ...this.#builder.stats, rowsWritten: this.#options.writer.indexRowsWritten };
  }

  /** The read timestamp from which queries order times, as far as this node has heard. */
  get ordersTimesFrom(): Revision {
    return ordersTimesFrom(this.#options.setting.current, this.#hasVersion);
  }

  get #hasVersion(): boolean {
    return this.#options.features.has('ordered-times');
  }

  /** The newest indexes that this node has heard of. During a conversion, two have the same name. */
  get known(): readonly Index[] {
    return this.#options.known.indexes.all;
  }

  /** Does what `known` does, as a linearizable read. */
  async latest(): Promise<readonly Index[]> {
    await this.#options.setting.read();
    return this.known;
  }

  /** Whether a query may read the index in all these replicas at `at`: see `ReplicaIndexes.isWhole`. */
  isWhole(groups: readonly Group[], id: number, at: Revision): boolean | Promise<boolean> {
    for (let i = 0; i < groups.length; i++) {
      const answer = this.#replicas.isWhole(groups[i]!, id, at);
      if (answer === false) return false;
      if (answer !== true) return answer.then((isWhole) => isWhole && this.isWhole(groups.slice(i + 1), id, at));
    }
    return true;
  }

  /**
   * Stores a definition, and leaves the build to the background. `definition` is what the user has
   * sent. Rejects with `invalid_query`, `index_refused` and `too_large`.
   */
  async create(
    name: string,
    definition: unknown,
    fence: CatalogFence | null = null,
    caller: LogFields = {},
  ): Promise<IndexJson> {
    const { setting, logger } = this.#options;
    setting.refuseOnMirror();
    const wanted = parseIndexDefinition(name, definition);
    const log = new ChangeLog(logger, caller);
    let stored: IndexDefinition | undefined;
    await withCatalogFence(fence, null, (check) =>
      setting.update((current, lostEpoch) => {
        const next = withIndex(current, wanted, this.#hasVersion);
        if (next !== null) check(current, lostEpoch);
        log.attempt(next !== null, lostEpoch);
        stored = indexNamed(next ?? current, name);
        return next;
      }),
    );
    log.write({ index: name, change: 'created', prefix: wanted.prefix, fields: wanted.fields }, 'an index was changed');
    const [index] = await this.#withProgress([stored!]);
    return index!;
  }

  /** Resolves as `create` does if this index exists, and otherwise with null. */
  async findIdentical(wanted: NewIndex): Promise<IndexJson | null> {
    const stored = indexNamed(await this.#options.setting.read(), wanted.name);
    if (stored === undefined || meaningOf(stored) !== meaningOf(wanted)) return null;
    const [index] = await this.#withProgress([stored]);
    return index!;
  }

  /** Rejects with `index_not_found`. */
  async get(name: string): Promise<IndexJson> {
    const definition = indexNamed(await this.#options.setting.read(), name);
    if (definition === undefined) throw indexNotFound(name);
    const [index] = await this.#withProgress([definition]);
    return index!;
  }

  /** All indexes, by name. */
  async list(): Promise<IndexJson[]> {
    return this.#withProgress(indexesInService(await this.#options.setting.read()));
  }

  /** Deletes a definition, and leaves its rows to the background. */
  async remove(name: string, caller: LogFields = {}): Promise<{ readonly name: string; readonly deleted: boolean }> {
    const { setting, logger } = this.#options;
    setting.refuseOnMirror();
    const id = indexNamed(await setting.read(), name)?.id;
    if (id === undefined) return { name, deleted: false };
    const log = new ChangeLog(logger, caller);
    await setting.update((current, lostEpoch) => {
      // A retry matches by id, so it does not delete a newer index with the same name.
      const next = withoutIndex(current, id);
      log.attempt(next !== null, lostEpoch);
      return next;
    });
    log.write({ index: name, change: 'deleted' }, 'an index was changed');
    return { name, deleted: true };
  }

  async #withProgress(definitions: readonly IndexDefinition[]): Promise<IndexJson[]> {
    const { host, setting } = this.#options;
    const partitions = host.groups.length;
    const successors = definitions.map((each) => successorOf(setting.current, each));
    const progress = await this.#progressOf([...definitions, ...successors].flatMap((each) => each?.id ?? []));
    const readyIn = (index: IndexDefinition | undefined): number =>
      index ? progress.get(index.id)!.partitions.size : 0;
    return definitions.map((definition, i) => {
      const { name, prefix, fields } = definition;
      const readyPartitions = readyIn(definition);
      const state = readyPartitions === partitions ? 'ready' : 'building';
      const conversion = isTextIndex(definition) && this.#hasVersion && { convertedPartitions: readyIn(successors[i]) };
      return { name, prefix, fields, state, readyPartitions, partitions, ...conversion };
    });
  }

  async #wholeFrom(ids: readonly number[]): Promise<Map<number, Revision>> {
    const { length } = this.#options.host.groups;
    const whole = [...(await this.#progressOf(ids))].filter(([, { partitions }]) => partitions.size === length);
    return new Map(whole.map(([id, { wholeFrom }]) => [id, wholeFrom]));
  }

  /**
   * A partition is ready if any of its replicas says so, because only committed entries are applied.
   * So other nodes are asked only about what is not ready here, and only until all is known.
   */
  async #progressOf(wanted: readonly number[]): Promise<Map<number, Progress>> {
    const { host, others } = this.#options;
    const all = new Map<number, Progress>(wanted.map((id) => [id, { partitions: new Set(), wholeFrom: 0 }]));
    const unready = (): number[] => [...all.keys()].filter((id) => all.get(id)!.partitions.size < host.groups.length);
    const ask = async (nodeId: string): Promise<void> => {
      const ids = unready();
      const { ready, wholeFrom } = await this.#endpoint.call(nodeId, { kind: 'progress', ids });
      for (const [i, id] of ids.entries()) {
        const progress = all.get(id)!;
        for (const partition of ready[i] ?? []) progress.partitions.add(partition);
        progress.wholeFrom = Math.max(progress.wholeFrom, wholeFrom?.[i] ?? 0);
      }
    };
    await ask(this.#options.nodeId);
    if (unready().length > 0) {
      await new Promise<void>((resolve, reject) => {
        const answers = others().map(async (nodeId) => {
          await ask(nodeId).catch(errorOrThrow);
          if (unready().length === 0) resolve();
        });
        Promise.all(answers).then(() => resolve(), reject);
      });
    }
    return all;
  }

  async #progressHere(ids: readonly number[]): Promise<ProgressResponse> {
    const groups = this.#options.host.groups.filter(({ isPresent }) => isPresent);
    const ready: number[][] = [];
    const wholeFrom: Revision[] = [];
    for (const id of ids) {
      const revisions = await Promise.all(
        groups.map((group) => unlessDamaged([group], this.#replicas.readyAt(group, id), Infinity)),
      );
      ready.push(groups.flatMap(({ partition }, i) => (revisions[i] === Infinity ? [] : [partition])));
      wholeFrom.push(Math.max(0, ...revisions.filter(Number.isFinite)));
    }
    return { ready, wholeFrom };
  }
}
