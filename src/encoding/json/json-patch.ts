import { CairnError } from '../../base/errors.ts';
import { jsonProblem, MAX_JSON_DEPTH } from '../codec/json-scan.ts';
import { Container, Item, TextValue } from './draft.ts';
import { equalValues } from './equal.ts';
import { JsonText } from './json-text.ts';
import { REPEATED } from './member-finder.ts';
import { kindOf, parseOperations, type Operation } from './operations.ts';
import { arrayIndex, shortened, type Pointer } from './pointer.ts';
import { withinSizeLimit } from './patched-value.ts';
import { writeDraft } from './write.ts';
import { spend } from './work-budget.ts';

/**
 * How much the operations of one patch may read, in multiples of the largest value. `copy` and
 * `test` read a whole value; `move` does when earlier operations have changed something in it.
 * Everything else costs no more than the length of the patch and the value.
 */
const READ_FACTOR = 4;

/** A JSON patch (RFC 6902) that has been checked. */
export class JsonPatch {
  readonly #operations: readonly Operation[];

  /** Keeps a view of `patch`. Throws `invalid_json` or `invalid_request`. */
  constructor(patch: Uint8Array) {
    this.#operations = parseOperations(patch);
  }

  /** It has no operations. */
  get isEmpty(): boolean {
    return this.#operations.length === 0;
  }

  /** False if this member of an object certainly keeps its text, or stays absent. */
  mayChange(name: string): boolean {
    const reaches = ({ steps }: Pointer): boolean => steps.length === 0 || steps[0] === name;
    return this.#operations.some((each) => reaches(each.path) || (each.op === 'move' && reaches(each.from)));
  }

  /**
   * Returns the new text of a JSON value. Text that no operation touches stays the same. Throws
   * `too_large`, or `patch_failed` with the index of the `operation` and its `path`.
   */
  apply(target: Uint8Array, maxValueBytes: number): Uint8Array {
    const text = new JsonText(target, Math.max(0, ...this.#operations.map(levelsReadBy)));
    const document = new PatchedDocument(new TextValue(text, 0), maxValueBytes * READ_FACTOR);
    this.#operations.forEach((operation, index) => document.run(operation, index));
    const result = withinSizeLimit(writeDraft(document.root.draft, maxValueBytes), maxValueBytes);
    const deepening = this.#operations.findLastIndex(mayNestTooDeeply);
    if (deepening !== -1) spend(result.length / 8);
    // Each part of the result is valid text, so only its depth can be wrong.
    if (deepening !== -1 && jsonProblem(result, 0, result.length) !== null) {
      const expected = `a result with at most ${MAX_JSON_DEPTH} nested arrays and objects, found more`;
      throw patchFailed(deepening, this.#operations[deepening]!.path, expected);
    }
    return result;
  }
}

/** How many levels of the stored value the operation needs. A later operation may reach into a moved value. */
function levelsReadBy(operation: Operation): number {
  if ('from' in operation) return Infinity;
  const { op, path } = operation;
  return path.steps.length + (op === 'test' ? operation.value.text.depth(operation.value.value) : 0);
}

function mayNestTooDeeply(operation: Operation): boolean {
  if ('from' in operation) return operation.path.steps.length > operation.from.steps.length;
  if (operation.op === 'remove') return false;
  return operation.path.steps.length + operation.value.text.depth(operation.value.value) > MAX_JSON_DEPTH;
}

class PatchedDocument {
  /** The whole document, as if it were an element of an array. */
  readonly root: Item;
  readonly #readLimit: number;
  #readBytes = 0;
  #index = 0;

  constructor(target: TextValue, readLimitBytes: number) {
    this.root = new Item(target);
    this.#readLimit = readLimitBytes;
  }

  run(operation: Operation, index: number): void {
    this.#index = index;
    const { path } = operation;
    switch (operation.op) {
      case 'add':
        return this.#add(path, operation.value);
      case 'remove':
        return this.#remove(path);
      case 'replace':
        this.#item(path).draft = operation.value;
        return;
      case 'move': {
        const item = this.#item(operation.from);
        // A move to the same position changes nothing, not even the order of the members.
        if (operation.from.text === path.text) return;
        const value = this.#asText(item, operation.from);
        this.#remove(operation.from);
        return this.#add(path, value);
      }
      case 'copy':
        return this.#add(path, this.#read(operation.from));
      case 'test':
        if (!equalValues(this.#read(path), operation.value)) {
          this.#fail(path, 'the value of the "test" operation, found a different value');
        }
    }
  }

  #add(path: Pointer, value: TextValue): void {
    const step = path.steps.at(-1);
    if (step === undefined) {
      this.root.draft = value;
      return;
    }
    const parent = this.#container(path, path.steps.length - 1);
    if (parent.isArray) {
      const length = parent.length;
      const index = step === '-' ? length : arrayIndex(step);
      if (index === null || index > length) this.#fail(path, `"-" or an index from 0 to ${length}`);
      return parent.insert(index, value);
    }
    const item = parent.reach(step);
    if (item === REPEATED) this.#failRepeated(path, step);
    if (item === null) parent.append(value, step);
    else item.draft = value;
  }

  #remove(path: Pointer): void {
    const depth = path.steps.length - 1;
    const parent = this.#container(path, depth);
    parent.remove(this.#reach(parent, path, depth));
  }

  /** Reads the value for `copy` and `test`. */
  #read(path: Pointer): TextValue {
    const value = this.#asText(this.#item(path), path);
    this.#countRead(value.byteLength, path);
    return value;
  }

  /** Serializes a value that earlier operations have split into pieces, so that it can be copied. */
  #asText(item: Item, path: Pointer): TextValue {
    if (item.draft instanceof TextValue) return item.draft;
    const text = writeDraft(item.draft, this.#readLimit - this.#readBytes);
    if (text === null) this.#failReading(path);
    this.#countRead(text.length, path);
    item.draft = new TextValue(new JsonText(text), 0);
    return item.draft;
  }

  #countRead(bytes: number, path: Pointer): void {
    if (bytes > this.#readLimit - this.#readBytes) this.#failReading(path);
    this.#readBytes += bytes;
  }

  #item(path: Pointer): Item {
    const depth = path.steps.length;
    if (depth === 0) return this.root;
    return this.#reach(this.#container(path, depth - 1), path, depth - 1);
  }

  /** The array or object at the first `depth` steps of the path. */
  #container(path: Pointer, depth: number): Container {
    let item = this.root;
    for (let i = 0; ; i++) {
      let { draft } = item;
      if (draft instanceof TextValue) {
        const { text, value } = draft;
        if (!text.isArray(value) && !text.isObject(value)) {
          this.#fail(path, `an array or object at ${positionOf(path, i)}, found ${kindOf(text, value)}`);
        }
        draft = new Container(draft);
        item.draft = draft;
      }
      if (i === depth) return draft;
      item = this.#reach(draft, path, i);
    }
  }

  #reach(container: Container, path: Pointer, depth: number): Item {
    const step = path.steps[depth]!;
    const item = container.reach(step);
    if (item === REPEATED) this.#failRepeated(path, step);
    if (item === null) this.#fail(path, `a value at ${positionOf(path, depth + 1)}, found none`);
    return item;
  }

  #failRepeated(path: Pointer, name: string): never {
    const quoted = JSON.stringify(shortened(name));
    this.#fail(path, `one member ${quoted} in its object, found several; replace the whole object`);
  }

  #failReading(path: Pointer): never {
    const expected = `the "copy", "test" and "move" operations to read at most ${this.#readLimit} bytes in one patch`;
    this.#fail(path, `${expected}, found more; send several patches`);
  }

  #fail(path: Pointer, expected: string): never {
    throw patchFailed(this.#index, path, expected);
  }
}

function patchFailed(operation: number, path: Pointer, expected: string): CairnError {
  const pointer = shortened(path.text);
  return new CairnError('patch_failed', `operation ${operation}, ${JSON.stringify(pointer)}: expected ${expected}`, {
    extra: { operation, path: pointer },
  });
}

/** Names the position at the first `depth` steps, for errors. */
function positionOf({ text, steps }: Pointer, depth: number): string {
  if (depth === 0) return 'the top';
  if (depth === steps.length) return JSON.stringify(shortened(text));
  return JSON.stringify(shortened(text.split('/', depth + 1).join('/')));
}
