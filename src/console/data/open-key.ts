import { batch, computed, signal } from '@preact/signals';
import { clusterNow, timeMsOf } from '../api/cluster-time.ts';
import { deleteKey, areEqualValues, readKey, writeKey, type Stored } from '../api/keys.ts';
import { ApiError } from '../api/request.ts';
import { isUnknownOutcome } from '../api/write-once.ts';
import { keyWord } from '../code/snippets.ts';
import { compact, indented } from '../json/text.ts';
import { syntaxProblem } from '../json/syntax.ts';
import { clockTime } from '../parts/text.ts';

/** Changes that are not saved yet. They survive a visit to another key. */
const drafts = signal<ReadonlyMap<string, Draft>>(new Map());

export interface Draft {
  readonly text: string;
  /** What the text was changed from. Null: there was no such key. */
  readonly base: Stored | null;
  /** The deleted or expired version that the draft creates again, with the same type and an expiry if it had one. */
  readonly gone?: Stored | null;
  /** The value of a save whose outcome is unknown. */
  readonly unconfirmed?: string;
}

/** The key whose editor takes the focus as soon as it is shown. */
export const keyToFocus = signal<string | null>(null);

export const hasDrafts = computed(() => drafts.value.size > 0);

/** Changes only when a draft begins or ends, not with each letter. */
const draftNames = computed(() => JSON.stringify([...drafts.value.keys()]));
const draftKeys = computed(() => new Set(JSON.parse(draftNames.value) as string[]));

export function hasDraft(key: string): boolean {
  return draftKeys.value.has(key);
}

const NEW_TEXT = '{\n  \n}';
/** The page's estimate of the cluster's clock is late by the time that a response takes. */
const CLOCK_LAG_MS = 2_000;

/** What a change has replaced. Undo writes this copy, so it does not depend on the history. */
export interface Replacement {
  /** Null: there was no such key. */
  readonly replaced: Stored | null;
  /** The revision of the key after the change, or 0 if the key is absent. */
  readonly revision: number;
}

/** A key in the editor: its stored value, the user's draft, and concurrent changes by other clients. */
export class OpenKey {
  readonly key: string;
  readonly at: number | undefined;
  readonly state = signal<'loading' | 'ready' | 'failed'>('loading');
  /** Null: there is no such key. */
  readonly stored = signal<Stored | null>(null);
  readonly error = signal<unknown>(null);
  readonly isSaving = signal(false);
  readonly saveError = signal<unknown>(null);
  /** Counts the changes by other clients that were shown, so that the page can announce them. */
  readonly updates = signal(0);
  readonly #stopped = new AbortController();
  #reads = 0;
  /** Responses to this read and to earlier reads are outdated. */
  #lastRead = 0;

  constructor(key: string, at: number | undefined) {
    this.key = key;
    this.at = at;
  }

  readonly draft = computed(() => (this.at === undefined ? drafts.value.get(this.key) : undefined));
  /** Somebody has changed the key since the user began to edit it. */
  readonly isConflict = computed(() => {
    const draft = this.draft.value;
    return draft !== undefined && this.state.value === 'ready' && draft.base?.revision !== this.stored.value?.revision;
  });
  readonly text = computed(() => this.draft.value?.text ?? shownText(this.stored.value));
  readonly isJson = computed(() => ((this.stored.value ?? originOf(this.draft.value))?.contentType ?? '') === '');
  readonly problem = computed(() => {
    const draft = this.draft.value;
    return draft === undefined || !this.isJson.value ? null : syntaxProblem(draft.text);
  });

  async load(): Promise<void> {
    const read = ++this.#reads;
    const isLate = (): boolean => this.#stopped.signal.aborted || read <= this.#lastRead;
    try {
      const stored = await readKey(this.key, this.at, this.#stopped.signal);
      if (isLate()) return;
      this.#lastRead = read;
      if (this.state.peek() === 'ready' && stored?.revision !== this.stored.peek()?.revision) this.updates.value++;
      this.#rebaseDraft(stored);
      this.stored.value = stored;
      this.state.value = 'ready';
    } catch (error) {
      if (isLate()) return;
      this.#lastRead = read;
      this.error.value = error;
      this.state.value = 'failed';
    }
  }

  /** Reloads the key if the change at `revision` is newer than what it shows. */
  heardOf(revision: number): void {
    if (this.at !== undefined || this.isSaving.peek() || this.state.peek() !== 'ready') return;
    if (revision > (this.stored.peek()?.revision ?? 0)) void this.load();
  }

  edit(text: string): void {
    if (this.at !== undefined) return;
    this.saveError.value = null;
    const known = drafts.peek().get(this.key);
    const base = known === undefined ? this.stored.peek() : known.base;
    const isUnchanged = base !== null && text === shownText(base);
    this.#setDraft(isUnchanged ? null : { ...known, text, base });
  }

  discard(): void {
    this.saveError.value = null;
    this.#setDraft(null);
  }

  /** Brings back a text that was discarded, unless the user has begun another one. */
  bringBack(draft: Draft): void {
    if (drafts.peek().has(this.key)) return;
    batch(() => {
      this.#setDraft(draft);
      this.#rebaseDraft(this.stored.peek());
    });
  }

  /** Rebases the user's draft onto the stored value, which the next save then overwrites. */
  keepMine(): void {
    const draft = this.draft.peek();
    if (draft !== undefined) this.#setDraft({ ...draft, base: this.stored.peek(), gone: originOf(draft) });
    this.saveError.value = null;
  }

  /** Returns what was replaced, or undefined if nothing was saved. */
  async save(): Promise<Replacement | undefined> {
    const draft = this.draft.peek();
    if (draft === undefined || this.isSaving.peek() || this.problem.peek() !== null || this.isConflict.peek())
      return undefined;
    this.isSaving.value = true;
    this.saveError.value = null;
    const { base, text } = draft;
    const contentType = originOf(draft)?.contentType ?? '';
    const value = valueOf(draft);
    try {
      const revision = await writeKey(this.key, value, {
        contentType,
        ttlSeconds: ttlOf(draft),
        ifRevision: base?.revision ?? 0,
      });
      const expiresAtMs = base?.expiresAtMs ?? null;
      const written = { revision, expiresAtMs, contentType, text: value, bytes: new TextEncoder().encode(value) };
      // The user may have typed on, or left the key, while the node was writing.
      const later = drafts.peek().get(this.key);
      batch(() => {
        this.#setDraft(later === undefined || later.text === text ? null : { text: later.text, base: written });
        this.stored.value = written;
      });
      this.#lastRead = this.#reads;
      void this.load();
      return { replaced: base, revision };
    } catch (error) {
      const isConflict = error instanceof ApiError && error.code === 'precondition_failed';
      if (isConflict) await this.load();
      else this.saveError.value = error;
      const later = drafts.peek().get(this.key);
      if (later !== undefined && isUnknownOutcome(error)) this.#setDraft({ ...later, unconfirmed: value });
      return undefined;
    } finally {
      this.isSaving.value = false;
    }
  }

  /**
   * Drops the untouched draft of a new key. Rebases a draft if another client has changed only the expiry, or if an
   * unconfirmed save turns out to have taken effect.
   */
  #rebaseDraft(stored: Stored | null): void {
    const draft = this.draft.peek();
    if (draft === undefined || stored === null) return;
    const { base, text, unconfirmed } = draft;
    if (base === null && text === NEW_TEXT) this.#setDraft(null);
    else if (base !== null && areEqualValues(base, stored)) this.#setDraft({ ...draft, base: stored });
    else if (stored.text === unconfirmed && (stored.expiresAtMs === null) === (ttlOf(draft) === null)) {
      this.saveError.value = null;
      this.#setDraft(valueOf(draft) === unconfirmed ? null : { text, base: stored });
    }
  }

  get isClosed(): boolean {
    return this.#stopped.signal.aborted;
  }

  close(): void {
    this.#stopped.abort();
  }

  #setDraft(draft: Draft | null): void {
    const next = new Map(drafts.peek());
    if (draft === null) next.delete(this.key);
    else next.set(this.key, draft);
    drafts.value = next;
  }
}

/** Begins a new key with a text in its editor. */
export function beginKey(key: string): void {
  if (!drafts.peek().has(key)) drafts.value = new Map(drafts.peek()).set(key, { text: NEW_TEXT, base: null });
  keyToFocus.value = key;
}

/**
 * Writes an earlier version again, as it was: with its type, and with what is left of its expiry.
 * `ifRevision`: what has to be there now, 0 for no key. `at`: when the version was read, if it is from the history.
 * Returns the new revision, or 0 after a deletion.
 */
export async function restoreKey(key: string, then: Stored | null, ifRevision: number, at?: number): Promise<number> {
  if (then === null) {
    await deleteKey(key, ifRevision);
    return 0;
  }
  if (isPastExpiry(then)) {
    const command = `cairn restore ${keyWord(key)} --at ${at ?? then.revision} --ttl 0`;
    throw new ApiError(
      0,
      'expired',
      `The value expired at ${clockTime(then.expiresAtMs!)}. To restore it without an expiry: ${command}`,
    );
  }
  return writeKey(key, then.text ?? new Blob([then.bytes]), {
    contentType: then.contentType,
    ttlSeconds: secondsLeft(then),
    ifRevision,
  });
}

export function isPastExpiry({ expiresAtMs }: Stored): boolean {
  return expiresAtMs !== null && expiresAtMs <= clusterNow();
}

/** The version whose type and expiry a draft keeps. */
function originOf(draft: Draft | undefined): Stored | null {
  return draft?.base ?? draft?.gone ?? null;
}

/** A draft keeps the expiry of its key. If the key has expired, it lives again as long as its last version did. */
export function ttlOf(draft: Draft): number | null {
  const origin = originOf(draft);
  return (draft.base === null ? expiredAfterSeconds(origin) : null) ?? secondsLeft(origin);
}

/** How many seconds a version that is gone has lived, or null if it was deleted before its expiry. */
export function expiredAfterSeconds(gone: Stored | null): number | null {
  if (gone === null || gone.expiresAtMs === null || gone.expiresAtMs > clusterNow() + CLOCK_LAG_MS) return null;
  return Math.max(1, (gone.expiresAtMs - timeMsOf(gone.revision)) / 1000);
}

export function secondsLeft(stored: Stored | null): number | null {
  if (stored === null || stored.expiresAtMs === null) return null;
  return Math.max(1, (stored.expiresAtMs - clusterNow()) / 1000);
}

/** JSON on one line is shown indented. Other text is shown as it is. */
function shownText(stored: Stored | null): string {
  if (stored === null || stored.text === null) return '';
  let shown = shownTexts.get(stored);
  if (shown === undefined) {
    shown = isOnOneLine(stored) ? indented(stored.text) : stored.text;
    shownTexts.set(stored, shown);
  }
  return shown;
}

/**
 * Each key press compares with this text, and to make it takes a tenth of a second for a megabyte.
 */
const shownTexts = new WeakMap<Stored, string>();

/** A value that was on one line is stored on one line again. */
function valueOf(draft: Draft): string {
  const origin = originOf(draft);
  return origin === null || isOnOneLine(origin) ? compact(draft.text) : draft.text;
}

function isOnOneLine({ text, contentType }: Stored): boolean {
  return contentType === '' && text !== null && !text.includes('\n');
}
