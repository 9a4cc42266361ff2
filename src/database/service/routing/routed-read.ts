import { copyBytes } from '../../../base/bytes.ts';
import type { CairnError } from '../../../base/errors.ts';
import { rolesField, userField } from '../../../base/principal.ts';
import {
  encodeRequestFrame,
  wire,
  type RequestFields,
  type ResponseFields,
} from '../../../encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../encoding/codec/frame.ts';
import type { StoredVersion } from '../../../encoding/codec/versions.ts';
import type { Key } from '../../commands/key.ts';
import { storedVersionOf } from '../../commands/txn-codec.ts';
import type { RemoteGet } from '../../reads/quorum-reads/remote-gets.ts';
import type { ReadOptions, VersionsOptions, VersionsPage } from '../../reads/scan.ts';
import type { LocalService } from '../service.ts';
import { isCorruption } from '../../../storage/engine/damage/read-errors.ts';
import { ONLY_ID, RoutedCall, answerError, isPeerRefusal, isRoutingRefusal, type Refused } from './routed-call.ts';

/** Describes one kind of read of a single key: how to run it here, and how to ask another node. */
export interface KeyRead<Options, T> {
  run(local: LocalService, key: Key, options: Options): Promise<T>;
  encode(key: Uint8Array, options: Options): RequestFields;
  /**
   * Returns a copy of what another node has read, or undefined if the response has no such answer.
   */
  decode(response: ResponseFields, options: Options, inTransitMs: number): T | undefined;
  /** See `RoutedCall.asRemoteGet`. */
  asRemoteGet?(key: Key, options: Options, confirmed: (result: T) => void, unconfirmed: () => void): RemoteGet | null;
}

export type KeyReadOptions = Pick<ReadOptions, 'caller' | 'user' | 'consistency'>;

/** The callbacks of a promise. */
interface Settling<T> {
  readonly resolve: (result: T) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * How long the first replica has to answer a stale read. Each further one has twice the time.
 * Timeouts between nodes come up to 200 ms late.
 */
const FIRST_TIMEOUT_MS = 100;

/** A read of one key. Every node with the key's partition can answer it. */
export class RoutedRead<Options extends KeyReadOptions, T> extends RoutedCall {
  readonly isRead = true;
  readonly needsLeader: boolean;
  readonly bytes: number;
  readonly #read: KeyRead<Options, T>;
  readonly #key: Key;
  readonly #options: Options;
  readonly #settling: Settling<T>;

  constructor(read: KeyRead<Options, T>, key: Key, options: Options, deadlineMs: number, settling: Settling<T>) {
    super(key.partition, deadlineMs);
    this.needsLeader = options.consistency !== 'stale';
    this.bytes = key.bytes.length;
    this.#read = read;
    this.#key = key;
    this.#options = options;
    this.#settling = settling;
  }

  override get attemptTimeoutMs(): number {
    return this.needsLeader ? Infinity : FIRST_TIMEOUT_MS * 2 ** this.attempts;
  }

  override get isWanted(): boolean {
    return this.#options.caller?.isOpen !== false;
  }

  encode(): Uint8Array {
    const { user } = this.#options;
    const read = this.#read.encode(this.#key.bytes, this.#options);
    const frame = encodeRequestFrame({ id: ONLY_ID, user: userField(user), roles: rolesField(user), ...read });
    return frame.subarray(FRAME_HEADER_BYTES);
  }

  override asRemoteGet(unconfirmed: () => void): RemoteGet | null {
    return this.#read.asRemoteGet?.(this.#key, this.#options, (result) => this.#end(result), unconfirmed) ?? null;
  }

  runLocal(local: LocalService, refused: Refused): void {
    this.#read.run(local, this.#key, this.#options).then(
      (result) => this.#end(result),
      (error: CairnError) => {
        if (isRoutingRefusal(error) || isCorruption(error)) refused(error);
        else this.fail(error);
      },
    );
  }

  answered(response: ResponseFields, inTransitMs: number): CairnError | null {
    const result = this.#read.decode(response, this.#options, inTransitMs);
    if (result !== undefined) {
      this.#end(result);
      return null;
    }
    const error = answerError(response.error);
    // A read may be asked again, whatever became of the last attempt.
    if (isPeerRefusal(error) || error.code === 'deadline_exceeded' || isCorruption(error)) return error;
    this.fail(error);
    return null;
  }

  protected endWith(error: CairnError): void {
    this.#settling.reject(error);
  }

  #end(result: T): void {
    if (this.ended()) this.#settling.resolve(result);
  }
}

/** A point read. */
export const GET_READ: KeyRead<ReadOptions, StoredVersion | null> = {
  run: (local, key, options) => local.get(key, options),
  encode: (key, { at, consistency }) => ({
    get: { key, at, consistency: consistency === 'stale' ? wire.Consistency.STALE : wire.Consistency.LINEARIZABLE },
  }),
  decode({ get: found }, options, inTransitMs) {
    if (!found) return undefined;
    options.onStaleness?.((found.stalenessMs ?? 0) + Math.ceil(inTransitMs));
    return found.revision ? storedVersionOf(found, copyBytes) : null;
  },
  asRemoteGet: ({ bytes }, { at, consistency, user = '' }, confirmed, unconfirmed) =>
    at === 0 && consistency !== 'stale' ? { bytes, user, confirmed, unconfirmed } : null,
};

/** A page of the versions of a key. */
export const VERSIONS_READ: KeyRead<VersionsOptions, VersionsPage> = {
  run: (local, key, options) => local.versions(key, options),
  encode: (key, { before, limit }) => ({ versions: { key, before, limit } }),
  decode({ versions: page }) {
    if (!page) return undefined;
    const versions = (page.versions ?? []).map((version) => ({
      ...storedVersionOf(version, copyBytes),
      deleted: version.deleted ?? false,
      expired: version.expired ?? false,
    }));
    return { versions, done: page.done ?? false, minRevision: page.minRevision ?? 0 };
  },
};
