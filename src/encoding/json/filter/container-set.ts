import { canonicalText, fingerprintOf } from '../equal.ts';
import { JsonText } from '../json-text.ts';
import { spend } from '../work-budget.ts';

/** The objects and arrays among the operands of an equality. It compares them as `$addToSet` does. */
export class ContainerSet {
  readonly #fingerprints = new Set<number>();
  readonly #texts = new Set<string>();

  constructor(operands: readonly string[]) {
    for (const operand of operands) {
      const text = new JsonText(Buffer.from(operand));
      this.#fingerprints.add(fingerprintOf(text, 0));
      this.#texts.add(canonicalText(text, 0));
    }
  }

  /** Whether the value at a span equals an operand. The fingerprint spares most values the costly canonical text. */
  has(bytes: Uint8Array, start: number, end: number): boolean {
    spend(4);
    const text = new JsonText(bytes.subarray(start, end));
    return this.#fingerprints.has(fingerprintOf(text, 0)) && this.#texts.has(canonicalText(text, 0));
  }
}
