import { UsageError } from '../../../exit-code.ts';

/** What stands between braces in a template. */
export interface KeyMember {
  /** The name as it was written: `address.city`. A column of a table is found by it. */
  readonly name: string;
  /** The name, split at its dots. */
  readonly path: readonly string[];
}

/** Stands for the number of the record, from 1. A member with this name takes precedence. */
export const ROW_NUMBER = '#row';

/** Returns a sentence to append to an error if a missing member was probably meant as the row number, or ''. */
export function rowNumberHint(missing: readonly string[]): string {
  const isMeant = missing.some((name) => /^(?:#|[#$_]?(?:row|line|index)(?:_?num(?:ber)?)?)$/i.test(name));
  return isMeant ? `. To number the records, write {${ROW_NUMBER}}` : '';
}

/** A doubled brace, a member, a single brace, or plain text. */
const TOKEN = /\{\{|\}\}|\{([^{}]+)\}|[{}]|[^{}]+/g;

/**
 * The value of `--key`, such as `user:{id}` or `{address.city}/{id}`. `{{` and `}}` stand for
 * braces in the key.
 */
export class KeyTemplate {
  readonly members: readonly KeyMember[];
  /** The text before each member, and that behind the last one. */
  readonly #texts: readonly string[];

  /** Throws a UsageError. */
  constructor(template: string) {
    const members: KeyMember[] = [];
    const texts = [''];
    const refuse = (expected: string): UsageError =>
      new UsageError(`expected ${expected}, as in --key 'user:{id}'; found ${JSON.stringify(template)}`);
    for (const [token, name] of template.matchAll(TOKEN)) {
      if (token === '{' || token === '}') throw refuse('a name between { and }, and {{ or }} for a brace in the key');
      if (name === undefined) {
        texts[members.length] += token === '{{' || token === '}}' ? token[0]! : token;
      } else {
        members.push({ name, path: name.split('.') });
        texts.push('');
      }
    }
    if (members.length === 0) throw refuse('a name in braces, so that each record gets a key of its own');
    this.members = members;
    this.#texts = texts;
  }

  /** All keys begin with this text. */
  get prefix(): string {
    return this.#texts[0]!;
  }

  get hasRowNumber(): boolean {
    return this.members.some(({ name }) => name === ROW_NUMBER);
  }

  /**
   * The key of one record. `textOf` returns undefined for a member that the record lacks. A missing
   * or empty member is a UsageError, as all such records would overwrite each other. The caller
   * adds the line.
   */
  keyOf(textOf: (member: KeyMember) => string | Uint8Array | undefined): string | Uint8Array {
    const parts: (string | Uint8Array)[] = [this.#texts[0]!];
    for (const [index, member] of this.members.entries()) {
      const text = textOf(member);
      if (text === undefined || text === '') {
        const found = text === undefined ? 'missing' : 'empty';
        throw new UsageError(`--key needs the field ${JSON.stringify(member.name)}, which is ${found} in this record`);
      }
      parts.push(text, this.#texts[index + 1]!);
    }
    if (parts.every((part) => typeof part === 'string')) return parts.join('');
    return Buffer.concat(parts.map((part) => Buffer.from(part)));
  }
}
