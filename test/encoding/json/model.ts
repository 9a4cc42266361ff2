import * as fc from 'fast-check';

// The slow and obvious way to patch: values as plain data, copied as a whole. An object is a Map,
// which keeps the order of its members and has no trouble with "__proto__".

export type Model = null | boolean | number | string | Model[] | Map<string, Model>;

export interface ModelOperation {
  readonly op: string;
  readonly path: string;
  readonly from?: string;
  readonly value?: Model;
}

const NAMES = ['a', 'b', 'c', '', '0', '1', '-', '__proto__', 'x/y', '~1', 'é', '"\\'];
export const someName = fc.constantFrom(...NAMES);

export const someModel: fc.Arbitrary<Model> = fc.letrec<{ any: Model }>((tie) => ({
  any: fc.oneof(
    { maxDepth: 4, depthSize: 'small' },
    fc.constantFrom<Model>(null, true, false, 0, 1, -1.5, 1e21, '', 'text', '😀"\\/'),
    fc.array(tie('any'), { maxLength: 4 }),
    fc
      .uniqueArray(fc.tuple(someName, tie('any')), { selector: ([name]) => name, maxLength: 5 })
      .map((members) => new Map(members)),
  ),
})).any;

/** JSON text with `space` wherever white space may stand. */
export function textOf(model: Model, space = ''): string {
  const join = (parts: string[]): string =>
    parts.length === 0 ? space : parts.map((part) => space + part + space).join(',');
  if (Array.isArray(model)) return `[${join(model.map((element) => textOf(element, space)))}]`;
  if (!(model instanceof Map)) return JSON.stringify(model);
  const members = Array.from(
    model,
    ([name, value]) => `${JSON.stringify(name)}${space}:${space}${textOf(value, space)}`,
  );
  return `{${join(members)}}`;
}

/** The pseudocode of RFC 7396, section 2. */
export function mergeModels(target: Model | undefined, patch: Model): Model {
  if (!(patch instanceof Map)) return patch;
  const result = new Map(target instanceof Map ? target : []);
  for (const [name, value] of patch) {
    if (value === null) result.delete(name);
    else result.set(name, mergeModels(result.get(name), value));
  }
  return result;
}

/** RFC 6902, section 4. Undefined: the operation fails. */
export function applyToModel(
  document: Model,
  { op, path, from = '', value = null }: ModelOperation,
): Model | undefined {
  switch (op) {
    case 'add':
      return add(document, stepsOf(path), value);
    case 'remove':
      return remove(document, stepsOf(path));
    case 'replace':
      return replace(document, stepsOf(path), value);
    case 'test': {
      const found = get(document, stepsOf(path));
      return found !== undefined && sorted(found) === sorted(value) ? document : undefined;
    }
    case 'copy':
    case 'move': {
      const found = get(document, stepsOf(from));
      if (found === undefined) return undefined;
      if (op === 'copy') return add(document, stepsOf(path), found);
      if (from === path) return document;
      const rest = remove(document, stepsOf(from));
      return rest === undefined ? undefined : add(rest, stepsOf(path), found);
    }
    default:
      throw new Error(`no operation ${op}`);
  }
}

/** The pointers of all values in a document. */
export function pointersOf(model: Model, prefix = ''): string[] {
  const children = Array.isArray(model) ? Array.from(model.entries()) : model instanceof Map ? Array.from(model) : [];
  return [prefix, ...children.flatMap(([step, child]) => pointersOf(child, `${prefix}/${escaped(String(step))}`))];
}

export function escaped(step: string): string {
  return step.replaceAll('~', '~0').replaceAll('/', '~1');
}

function stepsOf(pointer: string): string[] {
  const steps = pointer.split('/').slice(1);
  return steps.map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~'));
}

function sorted(model: Model): string {
  if (Array.isArray(model)) return `[${model.map(sorted).join()}]`;
  if (!(model instanceof Map)) return JSON.stringify(model);
  const members = Array.from(model, ([name, value]) => `${JSON.stringify(name)}:${sorted(value)}`);
  return `{${members.sort((a, b) => (a < b ? -1 : 1)).join()}}`;
}

function indexOf(step: string, length: number): number | undefined {
  return Array.from({ length }, (_, i) => String(i)).includes(step) ? Number(step) : undefined;
}

function child(parent: Model, step: string): Model | undefined {
  if (parent instanceof Map) return parent.get(step);
  if (!Array.isArray(parent)) return undefined;
  const index = indexOf(step, parent.length);
  return index === undefined ? undefined : parent[index];
}

function get(document: Model, steps: readonly string[]): Model | undefined {
  let value: Model | undefined = document;
  for (const step of steps) value = value === undefined ? undefined : child(value, step);
  return value;
}

/**
 * The document with the container above the last step changed by `change`, which returns undefined
 * to fail.
 */
function changed(
  document: Model,
  [step = '', ...rest]: readonly string[],
  change: (container: Model, step: string) => Model | undefined,
): Model | undefined {
  if (rest.length === 0) return change(document, step);
  const inner = child(document, step);
  const result = inner === undefined ? undefined : changed(inner, rest, change);
  return result === undefined ? undefined : withChild(document, step, result);
}

function withChild(parent: Model, step: string, value: Model): Model | undefined {
  if (child(parent, step) === undefined) return undefined;
  if (parent instanceof Map) return new Map(parent).set(step, value);
  return (parent as Model[]).with(Number(step), value);
}

function add(document: Model, steps: readonly string[], value: Model): Model | undefined {
  if (steps.length === 0) return value;
  return changed(document, steps, (parent, step) => {
    if (parent instanceof Map) return new Map(parent).set(step, value);
    if (!Array.isArray(parent)) return undefined;
    const index = step === '-' ? parent.length : indexOf(step, parent.length + 1);
    return index === undefined ? undefined : parent.toSpliced(index, 0, value);
  });
}

function replace(document: Model, steps: readonly string[], value: Model): Model | undefined {
  return steps.length === 0 ? value : changed(document, steps, (parent, step) => withChild(parent, step, value));
}

function remove(document: Model, steps: readonly string[]): Model | undefined {
  return changed(document, steps, (parent, step) => {
    if (child(parent, step) === undefined) return undefined;
    if (Array.isArray(parent)) return parent.toSpliced(Number(step), 1);
    const rest = new Map(parent as Map<string, Model>);
    rest.delete(step);
    return rest;
  });
}
