// Serves the requests of mirrors on a source. The only state for an edge is its open stream. All heartbeats within a
// second share one read timestamp and one read of the settings, so many edges cost little more than one.

import type { ClockStep } from '../../base/clock-steps.ts';
import type { Identity } from '../../database/access/identity.ts';
import { copyBytes } from '../../base/bytes.ts';
import { invalidRequest, CairnError, errorOrThrow } from '../../base/errors.ts';
import { revisionToMs, type Revision } from '../../base/times.ts';
import { MAX_USER_KEY_BYTES } from '../../storage/lsm/row-key.ts';
import { randomHex } from '../../ports/random.ts';
import type { Watch } from '../../database/watch/watch.ts';
import type { WatchOptions } from '../../database/watch/watches.ts';
import type { MirrorAnswer, MirrorFields } from './link.ts';
import { PageSource } from './page-source.ts';
import type { Fences } from './standby/fence.ts';
import { isSealing } from './standby/stages.ts';
import { MAX_PREFIXES, rangesOf, SOURCE, type Lineage } from './state.ts';
import { StreamLimit } from './stream-limit.ts';
import type { MirrorContext } from './context.ts';
import { TimestampPins } from '../../database/reads/timestamp-pins.ts';
import type { ExportedSettings } from './copied-settings.ts';

/** A mirror whose request was admitted. */
export interface MirrorCaller {
  /** Null if the cluster has no users. */
  readonly identity: Identity | null;
  readonly prefixes: readonly string[];
  /** The name of a standby, or '' for an edge. */
  readonly standby: string;
  /** The lineage that the mirror has, or ''. */
  readonly historyId: string;
}

type Heartbeat = NonNullable<MirrorFields['beat']>;

const SHARED_MS = 900;
const STANDBY_NAME = /^[\w.-]{1,64}$/;

/** The result of a read that callers share for a while. */
class SharedRead<T> {
  #last: { readonly result: Promise<T>; readonly beganMs: number } | null = null;

  /** Begins a read, unless the last one began at `sinceMs` or later and has not failed. */
  since(sinceMs: number, nowMs: number, read: () => Promise<T>): { result: Promise<T>; beganMs: number } {
    if (this.#last !== null && this.#last.beganMs >= sinceMs) return this.#last;
    const last = { result: read(), beganMs: nowMs };
    last.result.catch(() => {
      if (this.#last === last) this.#last = null;
    });
    return (this.#last = last);
  }
}

export class Source {
  readonly #context: MirrorContext;
  readonly #fences: Fences;
  readonly #pins: TimestampPins;
  readonly #timestamp = new SharedRead<Revision>();
  readonly #settings = { edge: new SharedRead<ExportedSettings>(), standby: new SharedRead<ExportedSettings>() };
  readonly #streamLimits = { edge: new StreamLimit('edges'), standby: new StreamLimit('standbys') };
  #streams = 0;

  constructor(context: MirrorContext, fences: Fences) {
    this.#context = context;
    this.#fences = fences;
    this.#pins = new TimestampPins(context);
  }

  /** See `Store` in proto/client.proto. */
  get store(): { readonly beganAt: Revision; readonly isMirrored: boolean; readonly clockSteps: ClockStep[] } {
    const { role, historyBegin, engine } = this.#context;
    const { history } = role.state;
    // A new mirror does not know yet when its source began, and a node that has just joined may not know its role.
    const mayBeMirror = !role.isSource;
    const beganAt = history?.beganAt ?? (mayBeMirror ? 0 : historyBegin.revision);
    return { beganAt, isMirrored: history !== null || mayBeMirror, clockSteps: [...engine.clockSteps] };
  }

  /** How often a standby was promoted in the history of this cluster's data. */
  get promotionCount(): number {
    return this.#context.role.state.history?.ancestors.length ?? 0;
  }

  /** Authenticates and validates a mirror's request. `connected` is the user of the connection. Throws a CairnError. */
  admit(connected: Identity | null, { token, prefixes, standby, historyId }: MirrorFields): MirrorCaller {
    const { access } = this.#context;
    // A mirror receives all users and roles, so it must authenticate as soon as the cluster has a user.
    const identity = connected ?? (access.known.needsUser(true) ? access.known.identify(token ?? '') : null);
    const caller = { identity, prefixes: prefixes ?? [], standby: standby ?? '', historyId: historyId ?? '' };
    const isRightOfStandby = caller.standby !== '' || identity?.clusterRefusal('standby') === null;
    const refusal = identity?.clusterRefusal(isRightOfStandby ? 'standby' : 'mirror') ?? problemOf(caller);
    if (refusal !== null) throw refusal;
    return caller;
  }

  /** Resolves with the lineage of this source. Rejects with `read_only` on a mirror. */
  async history(): Promise<Lineage> {
    const { role, random, historyBegin } = this.#context;
    if (!role.isKnown) await role.latest();
    if (!role.isMirror && role.state.history === null) {
      await role.latest();
      const history = { id: randomHex(random, 16), beganAt: historyBegin.revision, ancestors: [] };
      await role.setting.update((state) => (state === null ? { ...SOURCE, history } : null));
    }
    if (role.isMirror)
      throw new CairnError('read_only', 'this cluster is a mirror itself; point --mirror-from at its source');
    return role.state.history!;
  }

  /** Rejects unless the caller can follow this cluster. */
  async probe({ standby }: MirrorCaller): Promise<void> {
    if (!this.#isFencedFor(standby)) await this.history();
  }

  fence(caller: MirrorCaller, fence: NonNullable<MirrorFields['fence']>): Promise<MirrorAnswer> {
    return this.#fences.answer(caller, fence);
  }

  /** Lists a page of idempotency records for a standby that is about to be promoted. */
  async records(caller: MirrorCaller, fields: NonNullable<MirrorFields['records']>): Promise<MirrorAnswer> {
    const { host, idempotencyRecords } = this.#context;
    if (caller.standby === '') throw invalidRequest('only a standby may list idempotency records');
    if (!this.#isFencedFor(caller.standby, caller.historyId)) await this.mustHaveHistory(caller);
    const partitions = host.groups.length;
    const partition = fields.partition ?? 0;
    if (partition >= partitions) throw invalidRequest(`partition ${partition} does not exist`);
    const range = { partition, above: fields.above ?? 0, upTo: fields.upTo ?? 0, from: fields.from ?? '' };
    return { records: { partitions, ...(await idempotencyRecords.list(range)) } };
  }

  /** Whether a planned promotion of this standby has fenced the source. The source then serves only that standby. */
  #isFencedFor(standby: string, historyId = this.#context.role.state.history?.id): boolean {
    const { fence, history, promotion } = this.#context.role.state;
    return fence?.successor === standby && !fence.isForced && history!.id === historyId && !isSealing(promotion);
  }

  async #lastHeartbeat(caller: MirrorCaller, beat: Heartbeat): Promise<MirrorAnswer> {
    const { role, mirrorView, copied } = this.#context;
    await mirrorView.whenReached(1);
    // The shared read is bypassed, because it may have begun before the fence.
    const settings = beat.withSettings === true ? await copied.export(true) : undefined;
    if (!this.#isFencedFor(caller.standby, caller.historyId)) throw roleChanged();
    const { fence, history } = role.state;
    const last = { instant: fence!.lastRevision, successorId: fence!.successorId };
    return { pulse: { ...last, ...pulseOf(history!, settings, beat) } };
  }

  async beat(caller: MirrorCaller, beat: Heartbeat): Promise<MirrorAnswer> {
    const { timelines } = this.#context;
    if (!timelines.isStored) await timelines.renew().catch(unlessDiskFull);
    const timelineEnd = await timelines.endOf(beat.timeline ?? '');
    const { pulse } = await this.#answerHeartbeat(caller, beat, timelineEnd === null);
    return { pulse: { ...pulse, timeline: timelines.token, timelineEnd } };
  }

  /**
   * A mirror that connects without a token may have made its copy after the last write of this source. While the
   * source cannot write, that mirror still must not get the token. See `PageSource.withheldTimeline`.
   */
  timelineWithheldFrom(firstBeat: Heartbeat): string | null {
    const { timelines, host } = this.#context;
    const canWrite = timelines.isStored && !host.proposing.isDiskFull;
    return canWrite || firstBeat.timeline ? null : timelines.token;
  }

  /** The watermark of a standby is not trusted while the standby may have changes that this source has lost. */
  async #answerHeartbeat(caller: MirrorCaller, beat: Heartbeat, isWatermarkTrusted: boolean): Promise<MirrorAnswer> {
    const { clock, host, copied, standbys } = this.#context;
    if (this.#isFencedFor(caller.standby, caller.historyId)) return this.#lastHeartbeat(caller, beat);
    const receivedMs = clock.monotonicMs();
    const before = await this.history();
    if (isWatermarkTrusted && caller.standby !== '' && (caller.historyId === before.id || caller.historyId === '')) {
      await standbys.recordHeartbeat(
        { name: caller.standby, revision: beat.mark ?? 0, heldFrom: beat.neededFrom ?? 0 },
        this.#takeTimestamp,
      );
    }
    const nowMs = clock.monotonicMs();
    const sinceMs = beat.isFresh === true ? Infinity : nowMs - SHARED_MS;
    const isStandby = caller.standby !== '';
    const timestamp = this.#timestamp.since(sinceMs, nowMs, this.#takeTimestamp);
    const shared = this.#settings[isStandby ? 'standby' : 'edge'];
    const exporting = beat.withSettings === true ? shared.since(sinceMs, nowMs, () => copied.export(isStandby)) : null;
    const [revision, settings] = await Promise.all([timestamp.result, exporting?.result]);
    if (this.#isFencedFor(caller.standby, caller.historyId)) return this.#lastHeartbeat(caller, beat);
    const history = await this.history();
    if (history.id !== before.id) throw roleChanged();
    const ageMs = Math.max(0, Math.ceil(receivedMs - timestamp.beganMs));
    const aheadSeconds = Math.max(0, Math.floor((revisionToMs(revision) - host.clusterClocks.wallMs) / 1000));
    return { pulse: { instant: revision, ageMs, aheadSeconds, ...pulseOf(history, settings, beat) } };
  }

  /** Takes a read timestamp of all partitions. */
  readonly #takeTimestamp = async (): Promise<Revision> => {
    const partitions = this.#context.host.groups.map(({ partition }) => partition);
    const timestamp = await this.#pins.pin(0, partitions);
    timestamp.release();
    return timestamp.revision;
  };

  /** The caller must `close` the result. Rejects with `history_gone` if the mirror has to copy, or with `overloaded`. */
  async follow(caller: MirrorCaller, follow: NonNullable<MirrorFields['follow']>): Promise<PageSource> {
    if (follow.storesEtcd !== true) throw mirrorTooOld();
    const stateFrom = copyBytes(follow.copyFrom ?? new Uint8Array(0));
    if (!this.#isFencedFor(caller.standby, caller.historyId)) await this.mustHaveHistory(caller);
    const { identity, prefixes } = caller;
    const { routed, access } = this.#context;
    const isCopy = follow.isCopy === true;
    const partitions = follow.partitions ?? 0;
    const options: WatchOptions = {
      ranges: rangesOf(prefixes),
      since: follow.since ?? 0,
      withState: isCopy,
      stateFrom,
      stored: true,
      withPrevious: false,
      consumer: `mirror/${++this.#streams}`,
      isPrompt: true,
      // Each partition of such a standby gets its rows from one partition here, and so still in revision order.
      isPacked: caller.standby !== '' && partitions > 0 && partitions % routed.partitionCount === 0,
    };
    const limit = this.#streamLimits[caller.standby === '' ? 'edge' : 'standby'];
    const watch = await limit.admit(() => (identity ?? access.known.stranger).over(routed).openWatch(options));
    const refusal = (): CairnError | null =>
      identity === null
        ? access.known.strangerRefusal(true)
        : identity.clusterRefusal('standby') && identity.clusterRefusal(caller.standby === '' ? 'mirror' : 'standby');
    access.known.follow({ watch, refusal });
    const isProvable = !isCopy || (await this.#writeAfterCopy(watch));
    const isOfLineage = (): boolean => this.#context.role.state.history?.id === caller.historyId;
    const pageBytes = this.#context.tuning?.mirror?.pageBytes;
    const pages = new PageSource(watch, isCopy ? (follow.valuesAbove ?? 0) : null, isOfLineage, pageBytes);
    if (!isProvable) pages.withheldTimeline = this.#context.timelines.token;
    return pages;
  }

  /**
   * A copy does not show when keys were deleted, so the mirror treats the copy's revision as its last change. The
   * source therefore writes at or above that revision, or a restart would look like a rewind. Returns false if the disk
   * is full.
   */
  async #writeAfterCopy(watch: Watch): Promise<boolean> {
    try {
      await this.#context.timelines.renew();
      return true;
    } catch (error) {
      if (errorOrThrow(error).code === 'disk_full') return false;
      watch.close();
      throw error;
    }
  }

  /** Rejects unless this cluster is the source of the caller's lineage. */
  async mustHaveHistory({ standby, historyId }: MirrorCaller): Promise<void> {
    // The error `read_only` would make the successor close the connection on which it receives the last changes.
    if (this.#isFencedFor(standby, historyId)) {
      throw new CairnError(
        'unavailable',
        'the source is demoted and accepts no more writes, because a standby is taking over; retry',
      );
    }
    const { id } = await this.history();
    if (id === historyId) return;
    throw new CairnError(
      'mirror_refused',
      "the source rejects this mirror, because the mirror's data was not copied from this source: " +
        `the source's data has the id ${id}, and the mirror's has ${historyId || 'none'}`,
    );
  }
}

function pulseOf(
  { id: historyId, beganAt, ancestors }: Lineage,
  settings: ExportedSettings | undefined,
  { settingsTag }: Heartbeat,
): NonNullable<MirrorAnswer['pulse']> {
  const changed = settings && settings.tag !== settingsTag && { settingsTag: settings.tag, settings: settings.json() };
  return { historyId, beganAt, ancestors: [...ancestors], ...changed };
}

/** A full disk is ignored, so that mirrors keep following a source that cannot write. */
function unlessDiskFull(error: unknown): void {
  if (errorOrThrow(error).code !== 'disk_full') throw error;
}

/** A mirror below cluster version 14 would take a record with etcd's fields for damage. */
function mirrorTooOld(): CairnError {
  return new CairnError(
    'mirror_refused',
    "the source rejects this mirror, because the mirror's cluster version is too low: " +
      "start the mirror's nodes with release 0.11.0, then run `cairn cluster upgrade` on the mirror",
  );
}

function roleChanged(): CairnError {
  return new CairnError('unavailable', 'this cluster has just switched between source and mirror; retry');
}

function problemOf({ prefixes, standby }: MirrorCaller): CairnError | null {
  const wrong = (text: string): CairnError => invalidRequest(text);
  if (prefixes.length === 0 || prefixes.length > MAX_PREFIXES) {
    return wrong(`expected 1 to ${MAX_PREFIXES} prefixes to follow, found ${prefixes.length}`);
  }
  if (prefixes.some((prefix) => Buffer.byteLength(prefix) > MAX_USER_KEY_BYTES)) {
    return wrong(`a prefix exceeds the limit of ${MAX_USER_KEY_BYTES} bytes`);
  }
  if (standby === '') return null;
  if (!STANDBY_NAME.test(standby)) return wrong('expected up to 64 letters, digits and "._-" as the name of a standby');
  return prefixes.includes('') ? null : wrong('a standby must follow all keys, not only some prefixes');
}
