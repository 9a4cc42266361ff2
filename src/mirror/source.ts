// What a source does for its mirrors. It keeps nothing for an edge but its open stream. All beats of a
// second share one instant and one read of the settings, so many edges cost little more than one.

import type { Authenticator } from '../access/authenticator.js';
import type { Identity } from '../access/identity.js';
import { copyBytes } from '../base/bytes.js';
import { CairnError } from '../base/errors.js';
import type { Revision } from '../base/times.js';
import { requireFeature } from '../base/versions.js';
import type { ClusterContext } from '../cluster/context.js';
import { MAX_USER_KEY_BYTES } from '../lsm/row-key.js';
import { randomHex } from '../ports/random.js';
import type { HistoryBegin } from '../reads/history-begin.js';
import type { Service } from '../service/service.js';
import type { MirrorAnswer, MirrorFields } from './link.js';
import { PageSource } from './page-source.js';
import type { Role } from './role.js';
import { MAX_PREFIXES, rangesOf, SOURCE, type History } from './state.js';

/** The users and schemas of the source, as a mirror may have them. */
export interface ExportedSettings {
  /** It changes whenever the content does. */
  readonly tag: string;
  readonly json: () => string;
}

export interface SourceOptions extends ClusterContext {
  readonly role: Role;
  readonly known: Authenticator;
  readonly historyBegin: HistoryBegin;
  /** The service of the whole cluster, whatever its role is. */
  readonly routed: Service;
  /** Takes a read timestamp of all partitions. */
  readonly takeInstant: () => Promise<Revision>;
  readonly exportSettings: (isStandby: boolean) => Promise<ExportedSettings>;
}

/** A mirror whose request was admitted. */
export interface MirrorCaller {
  /** Null if the cluster has no users. */
  readonly identity: Identity | null;
  readonly prefixes: readonly string[];
  /** The name of a standby, or '' for an edge. */
  readonly standby: string;
  /** The history that the mirror has, or ''. */
  readonly historyId: string;
}

const SHARED_MS = 900;
const STANDBY_NAME = /^[\w.-]{1,64}$/;

/** The result of a read that callers share for a while. */
class Shared<T> {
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
  readonly #options: SourceOptions;
  readonly #instant = new Shared<Revision>();
  readonly #settings = { edge: new Shared<ExportedSettings>(), standby: new Shared<ExportedSettings>() };
  #streams = 0;

  constructor(options: SourceOptions) {
    this.#options = options;
  }

  /** Checks who sends a request. `connected` is the user of its connection. Throws a CairnError. */
  admit(connected: Identity | null, { token, prefixes, standby, historyId }: MirrorFields): MirrorCaller {
    const { known, features } = this.#options;
    requireFeature(features, 'mirrors', 'a mirror of this cluster');
    // A mirror gets the users and roles, so it needs a user as soon as there is one.
    const identity = connected ?? (known.needsUser(true) ? known.identify(token ?? '') : null);
    const caller = { identity, prefixes: prefixes ?? [], standby: standby ?? '', historyId: historyId ?? '' };
    const isRightOfStandby = caller.standby !== '' || identity?.clusterRefusal('standby') === null;
    const refusal = identity?.clusterRefusal(isRightOfStandby ? 'standby' : 'mirror') ?? problemOf(caller);
    if (refusal !== null) throw refusal;
    return caller;
  }

  /** Resolves with the history of this source. Rejects with `read_only` on a mirror. */
  async history(): Promise<History> {
    const { role, random, historyBegin } = this.#options;
    if (!role.isKnown) await role.latest();
    if (!role.isMirror && role.state.history === null) {
      await role.latest();
      const history = { id: randomHex(random, 16), beganAt: historyBegin.revision, ancestors: [] };
      await role.setting.update((state) => (state === null ? { ...SOURCE, history } : null));
    }
    if (role.isMirror) throw new CairnError('read_only', 'this cluster is a mirror itself, and nobody can follow it');
    return role.state.history!;
  }

  async beat(caller: MirrorCaller, beat: NonNullable<MirrorFields['beat']>): Promise<MirrorAnswer> {
    const { clock, takeInstant, exportSettings } = this.#options;
    const receivedMs = clock.monotonicMs();
    const before = await this.history();
    const nowMs = clock.monotonicMs();
    const sinceMs = beat.isFresh === true ? Infinity : nowMs - SHARED_MS;
    const isStandby = caller.standby !== '';
    const instant = this.#instant.since(sinceMs, nowMs, takeInstant);
    const shared = this.#settings[isStandby ? 'standby' : 'edge'];
    const exporting = beat.withSettings === true ? shared.since(sinceMs, nowMs, () => exportSettings(isStandby)) : null;
    const [revision, settings] = await Promise.all([instant.result, exporting?.result]);
    const { id: historyId, beganAt, ancestors } = await this.history();
    if (historyId !== before.id) throw new CairnError('unavailable', 'the role of this cluster has changed; retry');
    return {
      pulse: {
        instant: revision,
        ageMs: Math.max(0, Math.ceil(receivedMs - instant.beganMs)),
        historyId,
        beganAt,
        ancestors: [...ancestors],
        ...(settings && settings.tag !== beat.settingsTag && { settingsTag: settings.tag, settings: settings.json() }),
      },
    };
  }

  /** The caller must `close` the result. Rejects with `history_gone` if the mirror has to copy. */
  async follow(caller: MirrorCaller, follow: NonNullable<MirrorFields['follow']>): Promise<PageSource> {
    const stateFrom = copyBytes(follow.copyFrom ?? new Uint8Array(0));
    await this.mustHaveHistory(caller);
    const { identity, prefixes } = caller;
    const { routed, known } = this.#options;
    const isCopy = follow.isCopy === true;
    const watch = await (identity?.over(routed) ?? routed).openWatch({
      ranges: rangesOf(prefixes),
      since: follow.since ?? 0,
      withState: isCopy,
      stateFrom,
      stored: true,
      withPrevious: false,
      consumer: `mirror/${++this.#streams}`,
      isPrompt: true,
    });
    const refusal = (): CairnError | null =>
      identity === null
        ? known.strangerRefusal(true)
        : identity.clusterRefusal('standby') && identity.clusterRefusal('mirror');
    known.follow({ watch, refusal });
    return new PageSource(watch, isCopy ? (follow.valuesAbove ?? 0) : null);
  }

  /** Rejects unless this cluster is the source of the caller's history. */
  async mustHaveHistory({ historyId }: MirrorCaller): Promise<void> {
    const { id } = await this.history();
    if (id === historyId) return;
    throw new CairnError('mirror_refused', `expected a mirror of history ${id}, found one of ${historyId || 'none'}`);
  }
}

function problemOf({ prefixes, standby }: MirrorCaller): CairnError | null {
  const wrong = (text: string): CairnError => new CairnError('invalid_request', text);
  if (prefixes.length === 0 || prefixes.length > MAX_PREFIXES) {
    return wrong(`expected 1 to ${MAX_PREFIXES} prefixes to follow, found ${prefixes.length}`);
  }
  if (prefixes.some((prefix) => Buffer.byteLength(prefix) > MAX_USER_KEY_BYTES)) {
    return wrong(`expected prefixes of at most ${MAX_USER_KEY_BYTES} bytes, found a longer one`);
  }
  if (standby === '') return null;
  if (!STANDBY_NAME.test(standby)) return wrong('expected up to 64 letters, digits and "._-" as the name of a standby');
  return prefixes.includes('') ? null : wrong('expected a standby to follow all keys, found only some prefixes');
}
