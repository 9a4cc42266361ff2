// Runs rows through a model in as few batches as it allows, and gives each row its own outputs.
// A row must get what it would get alone (rule rows-are-predicted-alone). So rows share a batch only
// if the model does not mix them, they have the same shapes, and each output has a part for each row.
// A batch that fails is halved until the row is found.

import type { OutcomeJson } from '../model-json.ts';
import type { Model } from '../model.ts';
import { foundText, invalidInput, isRefusalWith, Refusal } from '../refusal.ts';
import { elementCount, elementsOf, shapeText, tensorOfRows, type Tensor, type Tensors } from '../tensor.ts';
import type { Row } from './features.ts';

/** Limits the padding of a batch, and the JSON of all outputs of one call. */
const MAX_ELEMENTS = 2_000_000;

/** Resolves with an outcome for each row. Throws what is not the fault of one row. */
export async function runRows(model: Model, rows: readonly Row[]): Promise<OutcomeJson[]> {
  const batches = new Batches(model);
  for (const group of groupsOfEqualShapes(rows)) {
    for (let start = 0; start < group.length; start += batches.maxRows) {
      await batches.run(group.slice(start, start + batches.maxRows));
    }
  }
  return rows.map((row) => batches.outcomes.get(row)!);
}

function groupsOfEqualShapes(rows: readonly Row[]): Iterable<Row[]> {
  const groups = new Map<string, Row[]>();
  for (const row of rows) {
    const shapes = row.map(({ shape }) => shape.join()).join(' ');
    groups.getOrInsert(shapes, []).push(row);
  }
  return groups.values();
}

class Batches {
  readonly outcomes = new Map<Row, OutcomeJson>();
  readonly maxRows: number;
  readonly #model: Model;
  /** The size of a batch, if the model demands one. */
  readonly #fixedSize: number | undefined;
  #outputElements = 0;

  constructor(model: Model) {
    this.#model = model;
    this.#fixedSize = fixedSizeOf(model);
    const isPerRow = model.outputs.every(({ shape }) => shape[0] === -1);
    const capacity = this.#fixedSize ?? (isPerRow ? Number.MAX_SAFE_INTEGER : 1);
    this.maxRows = model.hasIndependentRows ? capacity : 1;
  }

  async run(rows: readonly Row[]): Promise<void> {
    const size = this.#fixedSize ?? rows.length;
    let outputs: Tensors;
    try {
      outputs = await this.#model.run(this.#inputsOf(rows, size));
    } catch (error) {
      if (!isRefusalWith(error, 'model_failed')) throw error;
      if (rows.length > 1) return this.#runHalves(rows);
      this.outcomes.set(rows[0]!, { error: error.toJSON() });
      return;
    }
    const whole = size === 1 ? undefined : [...outputs].find(([, { shape }]) => shape[0] !== size);
    if (whole === undefined) return this.#share(rows, size, outputs);
    if (this.#fixedSize === undefined) return this.#runHalves(rows);
    const problem =
      `this output has the shape ${shapeText(whole[1].shape)}, ` +
      `which cannot be split into results for ${size} rows`;
    throw new Refusal(
      'model_failed',
      `${foundText(whole[0])}: ${problem}. Call this model with "infer" instead of "predict"`,
    );
  }

  async #runHalves(rows: readonly Row[]): Promise<void> {
    const half = Math.ceil(rows.length / 2);
    await this.run(rows.slice(0, half));
    await this.run(rows.slice(half));
  }

  /** Copies of the first row fill a batch of a fixed size, because zeros may be no valid input. */
  #inputsOf(rows: readonly Row[], size: number): Tensors {
    const first = rows[0]!;
    checkCount((size - rows.length) * first.reduce((sum, { elements }) => sum + elements.length, 1), 'padding');
    const padded = Array.from({ length: size }, (_, i) => rows[i] ?? first);
    return new Map(
      this.#model.inputs.map(({ name, datatype, shape }, input) => {
        const elements = padded.map((row) => row[input]!.elements);
        return [name, tensorOfRows(datatype, shape.length === 0 ? [] : [size, ...first[input]!.shape], elements)];
      }),
    );
  }

  #share(rows: readonly Row[], size: number, outputs: Tensors): void {
    for (const { shape } of outputs.values()) {
      const count = elementCount(shape.map((length) => length || 1));
      checkCount(count, 'outputs');
      // The outputs of the padding are dropped.
      this.#outputElements += (count / size) * rows.length;
    }
    checkCount(this.#outputElements, 'outputs');
    const parts = [...outputs].map(([name, tensor]) => [name, partsOf(tensor, size)] as const);
    rows.forEach((row, i) => {
      this.outcomes.set(row, { outputs: Object.fromEntries(parts.map(([name, each]) => [name, each[i]])) });
    });
  }
}

/** A scalar input takes one row at a time. */
function fixedSizeOf({ inputs }: Model): number | undefined {
  const fixed = inputs.filter(({ shape }) => shape[0] !== -1);
  const [size, ...others] = new Set(fixed.map(({ shape }) => shape[0] ?? 1));
  if (others.length === 0 && size !== 0) return size;
  const shapes = fixed.map(({ name, shape }) => `${foundText(name)} ${shapeText(shape)}`).join(', ');
  throw invalidInput(
    '',
    `"predict" needs inputs whose first dimension is the batch, but the model has ${shapes}. ` +
      'Call this model with "infer" instead',
  );
}

function checkCount(count: number, what: string): void {
  if (count <= MAX_ELEMENTS) return;
  throw new Refusal(
    'too_large',
    `the ${what} of one call exceed the limit of ${MAX_ELEMENTS} elements; send fewer keys or values`,
  );
}

/** Nested arrays for each row. An output without the dimension of the batch belongs to its only row. */
function partsOf(tensor: Tensor, size: number): readonly unknown[] {
  const elements = elementsOf(tensor);
  const shape = tensor.shape[0] === size ? tensor.shape : [1, ...tensor.shape];
  let next = 0;
  const nested = (depth: number): unknown[] => {
    const length = shape[depth]!;
    if (depth === shape.length - 1) return elements.slice(next, (next += length));
    return Array.from({ length }, () => nested(depth + 1));
  };
  return nested(0);
}
