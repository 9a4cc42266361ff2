// Schemas, users, the backup plan and the cluster map must be the same on every node, and be
// readable there without a round trip. Each is a *setting*: a JSON document in one row of the meta
// group, which has a replica on every node. A node keeps the newest version that it has applied in
// memory. Only the leader of the meta group writes, and each write raises the document's *epoch* by
// one. Other nodes change a setting by compare-and-swap on that epoch, so a request that is
// delayed or repeated undoes no later change (rule settings-compare-and-swap).
//
// A feature declares its setting with `defineSetting` and opens it with `Settings.open`. It is
// then replicated, can be changed from any node with `update`, and is part of every backup.
import { assert } from '../../base/assert.ts';
import { CairnError, CorruptionError } from '../../base/errors.ts';
import { failpoint } from '../../base/failpoints.ts';
import { xxHash32 } from '../../base/hash.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { parseJsonText } from '../../base/parse-json.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Revision } from '../../base/times.ts';
import { requireFeature, type Feature } from '../../base/versions.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import { refusalIfDamaged } from '../groups/damage-refusal.ts';
import { RowReader, type RowKey } from '../groups/rows.ts';
import { recordPayloadStart } from '../../storage/lsm/record.ts';
import { CLUSTER_DATA, LATEST, spaceOf } from '../../storage/lsm/row-key.ts';
import type { Entry } from '../raft/entry.ts';
import type { Raft } from '../raft/raft.ts';
import type { ClusterContext } from './context.ts';
import { isRefusal, jsonRpc, RpcEndpoint, withLeader } from './leader-rpc.ts';
import { NO_MIRROR, type MirrorRole } from './mirror-role.ts';

export interface Versioned {
  /** Rises with each change, by one except in `copy`. A setting that was never written has epoch 0. */
  readonly epoch: number;
}

/** Computes the next version of a setting, or returns null to keep it. The epoch is added to it. */
export type SettingChange<T> = (current: T | null) => Omit<T, 'epoch'> | null;

export interface SettingSpec<T> {
  /** The key of its row. */
  readonly name: string;
  /** Describes a valid document, for errors. They never show a document, as it may have secrets. */
  readonly expected: string;
  /** Checks parsed JSON. It may throw instead of returning false. */
  isValid(document: T): boolean;
  /** Values for members that stored documents may lack. */
  readonly defaults?: Partial<T>;
  /** The setting can't be written before the cluster version has this feature. */
  readonly feature?: Feature;
  /** Set if a mirror copies this setting from its source. The text describes a rejected change in the error. */
  readonly mirrorRefuses?: string;
  /**
   * By default a backup has the whole document, and a restore puts it back. `false` leaves it out. `members` returns
   * custom fields for the backup's settings file, which need custom restore code. server/salvage/salvage.ts must list
   * each setting that backups have.
   */
  readonly backup?: false | { members(document: T | null): object };
}

export interface SettingDefinition<T> extends SettingSpec<T> {
  /** Throws a CorruptionError. */
  decode(bytes: Uint8Array): T;
}

export function defineSetting<T extends Versioned>(spec: SettingSpec<T>): SettingDefinition<T> {
  return {
    ...spec,
    decode(bytes) {
      try {
        const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8');
        const document = { ...spec.defaults, ...(parseJsonText(text) as T) };
        if (Number.isSafeInteger(document.epoch) && spec.isValid(document)) return document;
      } catch {
        // Reported below.
      }
      throw new CorruptionError(spec.name, spec.expected, 'something else');
    },
  };
}

/** Asks the leader of the meta group to replace a setting, if that still has this epoch. */
interface SwapRequest extends Versioned {
  readonly kind: 'swap';
  readonly name: string;
  readonly document: object;
}

const SETTING = jsonRpc<SwapRequest, Versioned>(peerWire.Rpc.SETTING, 'a setting', {
  swap: ({ name, epoch, document }) => typeof name === 'string' && Number.isSafeInteger(epoch) && isObject(document),
});
const SWAP_TIMEOUT_MS = 2000;
/** A node whose compare-and-swap has failed retries within this time, unless the node has given up. */
const SWAP_RETRY_MS = 2000;

interface SettingsContext extends ClusterContext {
  readonly maxEntryBytes: number;
}

/** All settings that are open on this node. */
export class Settings {
  /** Set by streams/mirror/ before the node serves requests. */
  role: MirrorRole = NO_MIRROR;
  readonly #context: SettingsContext;
  readonly #byName = new Map<string, Setting<Versioned>>();
  readonly #endpoint: RpcEndpoint<SwapRequest, Versioned>;

  constructor(context: SettingsContext) {
    this.#context = context;
    this.#endpoint = new RpcEndpoint(context, SETTING, SWAP_TIMEOUT_MS, (request) => this.#swap(request));
    context.host.meta.onApplied({ entry: (entry) => this.#refresh(namesIn(entry)), gap: () => this.#refresh(null) });
    const { damage } = context.engine;
    // A repair makes rows readable again without applying an entry.
    damage.onChange(() => {
      if (!damage.replicas.has(context.host.meta.replicaId)) this.#refresh([]);
    });
  }

  /** The settings, in the order in which they were opened. */
  get all(): readonly Setting<Versioned>[] {
    return [...this.#byName.values()];
  }

  /** Whether a setting is unreadable now, and will be readable after the repair of the meta group's replica. */
  get awaitsRepair(): boolean {
    return this.#context.host.meta.hasTemporaryDamage && this.all.some(({ isUnreadable }) => isUnreadable);
  }

  /** Resolves when the stored version has been read. `onChanged` receives that version and each newer version. */
  async open<T extends Versioned>(
    definition: SettingDefinition<T>,
    onChanged?: (document: T) => void,
  ): Promise<Setting<T>> {
    const setting = new Setting(this.#context, this.#endpoint, this, definition, onChanged);
    this.#byName.set(definition.name, setting as unknown as Setting<Versioned>);
    await setting.refresh();
    return setting;
  }

  /**
   * Reads the settings that have changed, or all if that is not known, and retries failed reads.
   */
  #refresh(changed: readonly string[] | null): void {
    for (const [name, setting] of this.#byName) {
      if (changed === null || changed.includes(name) || setting.isUnreadable) void setting.refresh();
    }
  }

  /** Throws `read_only` on a mirror. `what` names the call. */
  refuseOnMirror(what: string): void {
    const refusal = this.role.changeRefusal(what);
    if (refusal !== null) throw refusal;
  }

  /** `Setting.current` of a setting, or null if this node was opened without that setting's feature. */
  current<T extends Versioned>({ name }: SettingDefinition<T>): T | null {
    return (this.#byName.get(name)?.current ?? null) as T | null;
  }

  /** Does what `Setting.copy` does, for a setting that is open. */
  async copy<T extends Versioned>(
    { name }: SettingDefinition<T>,
    next: (current: T | null) => T | null,
  ): Promise<void> {
    await (this.#byName.get(name) as unknown as Setting<T>).copy(next);
  }

  /** Replaces a setting by its document from a backup, and resolves with the new epoch. */
  async restore(name: string, document: unknown): Promise<number> {
    this.refuseOnMirror('a restore of a setting');
    const setting = this.#byName.get(name);
    // Settings with a `backup` option have their own validation and rights, which this generic restore would bypass.
    if (setting === undefined || setting.definition.backup !== undefined) {
      throw new CairnError('name_not_found', `this release cannot restore the setting "${name}"`);
    }
    if (!isObject(document)) throw new CairnError('invalid_request', '"document": expected an object');
    await setting.update(() => document);
    return setting.current!.epoch;
  }

  async #swap({ name, epoch, document }: SwapRequest): Promise<Versioned> {
    const setting = this.#byName.get(name);
    if (setting === undefined)
      throw new CairnError(
        'not_implemented',
        `this node does not know the cluster setting "${name}"; it may run an older release`,
      );
    return { epoch: (await setting.compareAndSwap(epoch, () => document))!.epoch };
  }
}

/** One setting, as this node's replica of the meta group has applied it. */
export class Setting<T extends Versioned> {
  readonly definition: SettingDefinition<T>;
  /** The row is damaged on this node, so `current` may be missing or old. */
  isUnreadable = false;
  readonly #context: SettingsContext;
  readonly #endpoint: RpcEndpoint<SwapRequest, Versioned>;
  readonly #settings: Pick<Settings, 'role' | 'refuseOnMirror'>;
  readonly #onChanged: ((document: T) => void) | undefined;
  readonly #key: RowKey;
  #current: T | null = null;
  /** The revision of the row that was parsed last. */
  #revision: Revision = -1;
  /** How many calls of `refresh` are under way. */
  #refreshCount = 0;
  /** Changes run one after the other. */
  readonly #changes = new Semaphore(1);
  #contendedUntilMs = -Infinity;

  constructor(
    context: SettingsContext,
    endpoint: RpcEndpoint<SwapRequest, Versioned>,
    settings: Pick<Settings, 'role' | 'refuseOnMirror'>,
    definition: SettingDefinition<T>,
    onChanged?: (document: T) => void,
  ) {
    this.definition = definition;
    this.#context = context;
    this.#endpoint = endpoint;
    this.#settings = settings;
    this.#onChanged = onChanged;
    const bytes = Buffer.from(definition.name);
    this.#key = { bytes, hash: xxHash32(bytes, 0, bytes.length) };
  }

  /** The newest version on this node. Null if the setting was never written, or has not been replicated here yet. */
  get current(): T | null {
    return this.#current;
  }

  /** On the leader of the meta group: true if `current` reflects every change in the log. */
  get isSettled(): boolean {
    return this.#refreshCount === 0 && !this.#context.host.meta.findUnapplied(CLUSTER_DATA, this.#key);
  }

  /**
   * On the leader of the meta group: true while a failed compare-and-swap is about to be retried. Code that changes the
   * setting many times a second must pause meanwhile, or every retry from a distant node would fail too.
   */
  get isContended(): boolean {
    return this.#context.clock.monotonicMs() < this.#contendedUntilMs;
  }

  /** A linearizable read. It rejects while the meta group has no leader. */
  async latest(): Promise<T | null> {
    const { host } = this.#context;
    await host.linearize(host.meta);
    try {
      await this.#load();
    } catch (error) {
      throw refusalIfDamaged([host.meta], error);
    }
    return this.#current;
  }

  /** A linearizable read that waits for a leader of the meta group, until the request timeout. */
  read(): Promise<T | null> {
    return withLeader(this.#context, this.#context.host.meta, () => this.latest());
  }

  /**
   * Changes the setting from any node. After a conflict or a lost response `next` runs again on
   * the newer version, so it must be idempotent. This node has the change when it resolves.
   * `lostEpoch` is the first epoch that an attempt with an unknown outcome may have replaced, or null.
   */
  update(next: (current: T | null, lostEpoch: number | null) => Omit<T, 'epoch'> | null): Promise<void> {
    const attempts = new Attempts();
    return withLeader(this.#context, this.#context.host.meta, async (leader) => {
      const current = await this.latest();
      this.refuseOnMirror();
      const document = next(current, attempts.lostEpoch);
      if (document === null) return;
      this.#requireFeature();
      const { name } = this.definition;
      const epoch = current?.epoch ?? 0;
      await attempts.track(epoch, this.#endpoint.call(leader, { kind: 'swap', name, epoch, document }));
      await this.latest();
    });
  }

  /**
   * Changes a setting whose changes the leader must validate. Sends the leader a request of the setting's own RPC, with
   * the latest epoch. The handler passes that epoch to `compareAndSwap`. `lostEpoch` is as in `update`.
   */
  submit<Request, Response>(
    endpoint: RpcEndpoint<Request, Response>,
    request: (epoch: number, current: T | null, lostEpoch: number | null) => NoInfer<Request>,
  ): Promise<Response> {
    const attempts = new Attempts();
    return withLeader(this.#context, this.#context.host.meta, async (leader) => {
      const current = await this.latest();
      const epoch = current?.epoch ?? 0;
      return attempts.track(epoch, endpoint.call(leader, request(epoch, current, attempts.lostEpoch)));
    });
  }

  /** A `change` that rejects with `not_ready` unless the setting has this epoch. */
  compareAndSwap(epoch: number, next: SettingChange<T>): Promise<T | null> {
    return this.change((current) => {
      const found = current?.epoch ?? 0;
      this.#contendedUntilMs = found === epoch ? -Infinity : this.#context.clock.monotonicMs() + SWAP_RETRY_MS;
      if (found === epoch || bugPlanted('setting-epoch-unchecked')) return next(current);
      const conflict = `the setting "${this.definition.name}" was changed at the same time`;
      throw new CairnError('not_ready', `${conflict} (expected version ${epoch}, found ${found}); retry`);
    });
  }

  /**
   * Changes the setting on the leader of the meta group. Resolves with the version that a quorum
   * has, changed or not. Rejects with the errors of `next`. After `not_leader`, `not_ready` or
   * `unavailable` nothing was changed. Other errors mean the same as for a write.
   */
  change(next: SettingChange<T>): Promise<T | null> {
    return this.#enqueueChange((current) => {
      this.#mustBeSource();
      const content = next(current);
      return content && ({ ...content, epoch: (current?.epoch ?? 0) + 1 } as T);
    });
  }

  /** A `change` by which a mirror takes the setting of its source. `next` chooses a higher epoch. */
  copy(next: (current: T | null) => T | null): Promise<T | null> {
    return this.#enqueueChange((current) => {
      const document = next(current);
      assert(document === null || document.epoch > (current?.epoch ?? 0), 'a copied setting needs a higher epoch');
      return document;
    });
  }

  /** Throws `read_only` if the cluster is a mirror, and has this setting from its source. */
  refuseOnMirror(): void {
    const { mirrorRefuses } = this.definition;
    if (mirrorRefuses !== undefined) this.#settings.refuseOnMirror(mirrorRefuses);
  }

  /** True on a mirror, if the setting comes from its source. */
  get isReadOnly(): boolean {
    const { mirrorRefuses } = this.definition;
    return mirrorRefuses !== undefined && this.#settings.role.changeRefusal(mirrorRefuses) !== null;
  }

  /** A change appended after this source was fenced would be acknowledged, but might not reach the new source. */
  #mustBeSource(): void {
    this.refuseOnMirror();
    if (this.definition.mirrorRefuses === undefined || this.#settings.role.isSettled) return;
    throw new CairnError(
      'not_ready',
      'settings cannot be changed at the moment, because the cluster may be turning into a mirror; retry',
    );
  }

  #enqueueChange(next: (current: T | null) => T | null): Promise<T | null> {
    return this.#changes.run(() => this.#change(next));
  }

  async #change(next: (current: T | null) => T | null): Promise<T | null> {
    const { host } = this.#context;
    const { meta } = host;
    const refusal = host.refusalFor(meta);
    if (refusal !== null) throw refusal;
    const { term } = meta.raft;
    await host.whenApplied(meta);
    // Even if nothing changes, the result must be the latest version (rule
    // state-answers-are-reads).
    await this.latest();
    // From here on one synchronous step (rule evaluate-and-append-at-once): nobody else appends to
    // this row.
    if (!meta.isServing || meta.raft.term !== term) throw host.notServing(meta);
    const document = next(this.#current);
    if (document === null) return this.#current;
    this.#requireFeature();
    await this.#append(this.#encode(document));
    return document;
  }

  #requireFeature(): void {
    const { name, feature } = this.definition;
    if (feature !== undefined) requireFeature(this.#context.features, feature, `the setting "${name}"`);
  }

  /** Rejects a document that could not be decoded again, because it would block all later changes. */
  #encode(document: T): Uint8Array {
    const bytes = Buffer.from(JSON.stringify(document));
    try {
      this.definition.decode(bytes);
    } catch (error) {
      throw new CairnError('invalid_request', (error as Error).message);
    }
    return bytes;
  }

  #append(value: Uint8Array): Promise<void> {
    const { host, maxEntryBytes } = this.#context;
    const { meta } = host;
    return new Promise((resolve, reject) => {
      const rows = host.proposing.rowsOf(meta);
      rows.put(CLUSTER_DATA, this.#key, value, 0, '');
      if (rows.length > maxEntryBytes) {
        const expected = `expected at most ${maxEntryBytes} bytes for the setting "${this.definition.name}"`;
        throw new CairnError('too_large', `${expected}, found ${rows.length}`);
      }
      const refusal = host.proposing.append(meta, host.nextRevision(meta), null, (error) => {
        if (error === null) resolve();
        else reject(error);
      });
      if (refusal !== null) reject(refusal);
    });
  }

  /** Never rejects: a damaged setting must not keep the node from serving data. */
  async refresh(): Promise<void> {
    this.#refreshCount++;
    try {
      await this.#load();
    } catch (error) {
      this.isUnreadable = true;
      this.#context.logger.error(
        { document: this.definition.name, error: (error as Error).message },
        'cannot read a cluster setting; using the last version that was read',
      );
    } finally {
      this.#refreshCount--;
    }
  }

  /** Concurrent reads can complete out of order, so only the newest version is kept. */
  async #load(): Promise<void> {
    const { engine, host } = this.#context;
    const { bytes, hash } = this.#key;
    const found = await engine.read(spaceOf(host.meta.replicaId, CLUSTER_DATA), bytes, hash, LATEST);
    if (found === null) {
      this.isUnreadable = false;
      return;
    }
    const { record, revision } = found;
    const isParsed = revision === this.#revision;
    const document = isParsed
      ? null
      : this.definition.decode(record.subarray(recordPayloadStart(record, 0, record.length)));
    this.#revision = revision;
    this.isUnreadable = false;
    if (document === null || (this.#current !== null && document.epoch <= this.#current.epoch)) return;
    this.#current = document;
    failpoint('meta-document-changed');
    this.#onChanged?.(document);
  }
}

/** The attempts of one change. */
class Attempts {
  lostEpoch: number | null = null;

  async track<Response>(epoch: number, attempt: Promise<Response>): Promise<Response> {
    const before = this.lostEpoch;
    this.lostEpoch ??= epoch;
    try {
      return await attempt;
    } catch (error) {
      if (error instanceof CairnError && isRefusal(error)) this.lostEpoch = before;
      throw error;
    }
  }
}

/**
 * Whether this node may have known a newer version of the setting before its restart. This is the case if the unapplied
 * tail of its log, which may be committed, writes the setting or has lost entries.
 */
export function isSettingInTail(
  meta: { readonly raft: Pick<Raft, 'lastIndex' | 'entry' | 'repairing'>; readonly appliedIndex: number },
  { name }: { readonly name: string },
): boolean {
  for (let index = meta.appliedIndex + 1; index <= meta.raft.lastIndex; index++) {
    if (namesIn(meta.raft.entry(index)).includes(name)) return true;
  }
  return meta.raft.repairing;
}

/** The names of the settings that an entry of the meta group writes. */
function namesIn({ kind, data, revision }: Entry): string[] {
  if (kind !== 'normal') return [];
  const names: string[] = [];
  const rows = new RowReader();
  rows.open(data, 0, data.length, revision);
  while (rows.next()) {
    const { bytes, namespace, keyStart, keyLength } = rows;
    if (namespace !== CLUSTER_DATA) continue;
    names.push(Buffer.from(bytes.buffer, bytes.byteOffset + keyStart, keyLength).toString());
  }
  return names;
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
