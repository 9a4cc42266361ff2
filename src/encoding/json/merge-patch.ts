import { invalidRequest, CairnError } from '../../base/errors.ts';
import { validateJson } from '../codec/json-scan.ts';
import { JsonText } from './json-text.ts';
import { ABSENT_MEMBER, MemberFinder } from './member-finder.ts';
import { withinSizeLimit } from './patched-value.ts';
import { pointerTo, shortened } from './pointer.ts';
import { findUpdateSyntax } from './update-syntax.ts';
import { TextWriter } from './write.ts';
import { spend } from './work-budget.ts';

/** The limit for all objects of a patch together. */
export const MAX_PATCH_MEMBERS = 10_000;

/** A merge patch (RFC 7396) that has been checked. */
export class MergePatch {
  readonly #patch: JsonText;
  #names: ReadonlySet<string> | undefined;

  /**
   * Keeps a view of `patch`. Throws `invalid_json`, or `invalid_request` when the patch names too
   * many members, or one of them twice, or is written in another syntax (update-syntax.ts).
   */
  constructor(patch: Uint8Array) {
    validateJson(patch, 0, patch.length);
    this.#patch = new JsonText(patch);
    checkMembers(this.#patch, 0, 0);
    const mistake = findUpdateSyntax(this.#patch);
    if (mistake === null) return;
    const place = mistake.where === '' ? '' : ` at ${JSON.stringify(shortened(mistake.where))}`;
    throw refusal(`the members to change, found ${mistake.found}${place}. ${mistake.remedy}`);
  }

  /** True for `{}`. */
  get isEmpty(): boolean {
    return this.#patch.isObject(0) && this.#patch.next(0) === 1;
  }

  /** False if this member of an object certainly keeps its text, or stays absent. */
  mayChange(name: string): boolean {
    const patch = this.#patch;
    if (!patch.isObject(0)) return true;
    this.#names ??= new Set(Array.from(patch.children(0), (each) => patch.string(each)));
    return this.#names.has(name);
  }

  /**
   * Returns the new text of a JSON value, or of an absent key (null). Members that the patch does not name keep their
   * position and text; new ones come last. Throws `patch_failed` or `too_large`.
   */
  apply(target: Uint8Array | null, maxValueBytes: number): Uint8Array {
    const result = new TextWriter(maxValueBytes, (target?.length ?? 0) + this.#patch.bytes.length);
    if (target === null) writeWithoutNulls(this.#patch, 0, result);
    else new Merge(new JsonText(target, this.#patch.depth(0)), this.#patch, result).write(0, 0);
    // The result needs no validation. Each of its parts is valid text, and has the same depth as where it comes from.
    return withinSizeLimit(result.written(), maxValueBytes);
  }

  /**
   * RFC 7396 discards an array or a scalar where the patch has an object. Returns `patch_failed` if that would happen
   * within the value at position `value` of `target`. An empty patch only sets an expiry, so it has no conflict.
   */
  typeConflict(target: JsonText, value: number): CairnError | null {
    const names = this.isEmpty ? null : discardedPath(target, value, this.#patch, 0);
    if (names === null) return null;
    const path = shortened(pointerTo(names));
    const subject = path === '' ? 'the value' : JSON.stringify(path);
    const remedy = 'exclude the key with the filter, or use a JSON patch to change an element or to replace the value';
    const message = `${subject} is not an object, so the merge patch would discard it; ${remedy}`;
    return new CairnError('patch_failed', message, { extra: { path } });
  }
}

/** Returns the names that lead to the first type conflict. A member that is null holds no data, and is no conflict. */
function discardedPath(target: JsonText, old: number, patch: JsonText, change: number): string[] | null {
  if (!patch.isObject(change)) return null;
  if (!target.isObject(old)) return [];
  const names = patch.children(change).filter((name) => patch.isObject(name + 1));
  if (names.length === 0) return null;
  const finder = new MemberFinder(patch, names);
  for (const name of target.children(old)) {
    const position = finder.findNameOf(target, name);
    if (position === ABSENT_MEMBER || target.isNull(name + 1)) continue;
    const rest = discardedPath(target, name + 1, patch, names[position]! + 1);
    if (rest !== null) return [target.string(name), ...rest];
  }
  return null;
}

const COMMA = Buffer.from(',');
const REPEATED_NAME =
  'the stored object has several members of this name, so the patch is ambiguous; replace the whole object';

/**
 * Writes the merged text in one pass over the value and the patch. It allocates nothing for single
 * members: 10,000 of them took 21 ms with a draft of the result, and take 13 ms without.
 */
class Merge {
  readonly #target: JsonText;
  readonly #patch: JsonText;
  readonly #result: TextWriter;
  /** The names in the patch that lead to the current object, for errors. */
  readonly #path: number[] = [];

  constructor(target: JsonText, patch: JsonText, result: TextWriter) {
    this.#target = target;
    this.#patch = patch;
    this.#result = result;
  }

  /** Merges two values. The recursion is as deep as the patch, at most 128. */
  write(old: number, change: number): void {
    const target = this.#target;
    const patch = this.#patch;
    const result = this.#result;
    if (!patch.isObject(change) || !target.isObject(old)) {
      writeWithoutNulls(patch, change, result);
      return;
    }
    const names = patch.children(change);
    const finder = new MemberFinder(patch, names);
    spend(4 + 2 * names.length);
    const isDone = new Uint8Array(names.length);
    const members = new MemberWriter(target, old, result);
    const end = target.next(old);
    for (let name = old + 1; name < end; name = target.next(name + 1)) {
      const position = finder.findNameOf(target, name);
      if (position === ABSENT_MEMBER) {
        members.keep(name);
        continue;
      }
      const named = names[position]!;
      this.#path.push(named);
      if (isDone[position] === 1) throw this.#failure(REPEATED_NAME);
      isDone[position] = 1;
      if (patch.isNull(named + 1)) members.drop();
      else {
        members.startChanged(name);
        this.write(name + 1, named + 1);
      }
      this.#path.pop();
    }
    for (let position = 0; position < names.length; position++) {
      const name = names[position]!;
      if (isDone[position] === 1 || patch.isNull(name + 1)) continue;
      members.startNew(patch, name);
      writeWithoutNulls(patch, name + 1, result);
    }
    members.finish();
  }

  #failure(problem: string): CairnError {
    const pointer = shortened(pointerTo(this.#path.map((name) => this.#patch.string(name))));
    return new CairnError('patch_failed', `${JSON.stringify(pointer)}: ${problem}`, { extra: { path: pointer } });
  }
}

/**
 * Writes an object with some members changed. The caller names each member of the object in order,
 * then the new ones. Unchanged neighbours are copied as one piece.
 */
class MemberWriter {
  readonly #text: JsonText;
  readonly #object: number;
  readonly #result: TextWriter;
  #isFirst = true;
  /** The first and last name of the unchanged neighbours that are not copied yet; 0: none. */
  #firstKept = 0;
  #lastKept = 0;

  constructor(text: JsonText, object: number, result: TextWriter) {
    this.#text = text;
    this.#object = object;
    this.#result = result;
    result.copy(text.bytes, text.start(object), text.start(object) + 1);
  }

  /** Keeps a member unchanged. */
  keep(name: number): void {
    if (this.#firstKept === 0) this.#firstKept = name;
    this.#lastKept = name;
  }

  /** Leaves a member out. */
  drop(): void {
    this.#writeKept();
  }

  /** Writes the name of a member. The caller writes its new value next. */
  startChanged(name: number): void {
    const text = this.#text;
    this.#writeKept();
    this.#separate();
    this.#result.copy(text.bytes, text.beforeSpace(text.start(name)), text.start(name + 1));
  }

  /** Writes the name of a new member from another text. The caller writes its value next. */
  startNew(text: JsonText, name: number): void {
    this.#writeKept();
    this.#separate();
    this.#result.copy(text.bytes, text.start(name), text.start(name + 1));
  }

  finish(): void {
    const text = this.#text;
    const end = text.end(this.#object);
    this.#writeKept();
    this.#result.copy(text.bytes, text.beforeSpace(end - 1), end);
  }

  #writeKept(): void {
    const text = this.#text;
    if (this.#firstKept === 0) return;
    this.#separate();
    this.#result.copy(text.bytes, text.beforeSpace(text.start(this.#firstKept)), text.end(this.#lastKept + 1));
    this.#firstKept = 0;
  }

  #separate(): void {
    if (!this.#isFirst) this.#result.copy(COMMA, 0, 1);
    this.#isFirst = false;
  }
}

/** Writes a value of the patch that becomes a new value, without the nulls in its objects. */
function writeWithoutNulls(patch: JsonText, value: number, result: TextWriter): void {
  if (!patch.isObject(value)) {
    result.copy(patch.bytes, patch.start(value), patch.end(value));
    return;
  }
  const members = new MemberWriter(patch, value, result);
  const end = patch.next(value);
  for (let name = value + 1; name < end; name = patch.next(name + 1)) {
    if (patch.isNull(name + 1)) members.drop();
    else if (patch.isObject(name + 1)) {
      members.startChanged(name);
      writeWithoutNulls(patch, name + 1, result);
    } else members.keep(name);
  }
  members.finish();
}

/**
 * Checks only objects that will be merged. Other values, such as those in arrays, are stored as
 * they are, like the value of a PUT. Returns the number of members found, `before` included.
 */
function checkMembers(patch: JsonText, value: number, before: number): number {
  if (!patch.isObject(value)) return before;
  const names = patch.children(value);
  let count = before + names.length;
  if (count > MAX_PATCH_MEMBERS) {
    throw refusal(`at most ${MAX_PATCH_MEMBERS} members, found more; a PUT replaces the whole value`);
  }
  const repeated = new MemberFinder(patch, names).anyRepeated;
  if (repeated !== ABSENT_MEMBER) {
    const found = JSON.stringify(shortened(patch.string(names[repeated]!)));
    throw refusal(`each name once in an object, found ${found} twice`);
  }
  for (const name of names) count = checkMembers(patch, name + 1, count);
  return count;
}

function refusal(expected: string): CairnError {
  return invalidRequest(`the merge patch: expected ${expected}`);
}
