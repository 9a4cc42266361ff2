// Hundreds of JSON streams may watch the same keys. Translating a large event for each stream would take minutes and
// gigabytes. So streams that send an equal message at the same time share one line of JSON.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { errorOrThrow } from '../../base/errors.ts';
import { MAX_GRPC_MEMORY_WAIT_MS, type SharedBytes } from '../../ports/grpc.ts';
import { SMALL_MESSAGE_BYTES, type MemoryBudget, type MemoryShare } from '../../ports/memory-budget.ts';

const RESULT_START = Buffer.from('{"result":');
const RESULT_END = Buffer.from('}\n');
/** Estimates the slices of JSON and their joined copy, as a multiple of the message. */
const TRANSLATION_FACTOR = 4;

export function lineOf(slices: Iterable<Uint8Array>): Buffer {
  return Buffer.concat([RESULT_START, ...slices, RESULT_END]);
}

export interface LineSource {
  /** The bytes of the message before `chunks`. */
  readonly start: Buffer;
  readonly chunks: SharedBytes['chunks'];
  readonly length: number;
  readonly json: Iterable<Uint8Array>;
}

export class SharedLine {
  /** The lines in use, by the chunks and the start of their messages. */
  static readonly #lines = new WeakMap<LineSource['chunks'], Map<string, SharedLine>>();
  /** Null if the wait for memory has failed, or if all streams have released the line. */
  readonly bytes: Promise<Buffer | null>;
  isReady = false;
  readonly #share: MemoryShare;
  #references = 1;
  #forget: (() => void) | null = null;

  private constructor(memory: MemoryBudget, source: LineSource) {
    this.#share = memory.share('delivery');
    this.bytes = this.#translate(source);
  }

  /** The caller must release the line once. */
  static acquire(memory: MemoryBudget, source: LineSource): SharedLine {
    if (source.chunks.length === 0) return new SharedLine(memory, source);
    const key = source.start.toString('latin1');
    const lines = SharedLine.#lines.get(source.chunks) ?? new Map<string, SharedLine>();
    const known = lines.get(key);
    if (known !== undefined) {
      known.#references++;
      return known;
    }
    const line = new SharedLine(memory, source);
    SharedLine.#lines.set(source.chunks, lines.set(key, line));
    line.#forget = () => lines.delete(key);
    return line;
  }

  release(): void {
    if (--this.#references > 0) return;
    this.#forget?.();
    this.#share.release();
  }

  async #translate({ length, json }: LineSource): Promise<Buffer | null> {
    try {
      await this.#share.grow(TRANSLATION_FACTOR * length, { maxWaitMs: MAX_GRPC_MEMORY_WAIT_MS });
    } catch (error) {
      errorOrThrow(error);
      return null;
    }
    const slices: Uint8Array[] = [];
    for (const slice of json) {
      slices.push(slice);
      if (length > SMALL_MESSAGE_BYTES) await nextTurn();
      if (this.#references === 0) return null;
    }
    const line = lineOf(slices);
    this.#share.resize(line.length);
    this.isReady = true;
    return line;
  }
}
