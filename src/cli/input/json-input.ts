import { jsonProblem } from '../../encoding/codec/json-scan.js';
import { UsageError } from '../exit-code.js';
import { readText, sayIfTyped, sourceName } from './input.js';
import type { Terminal } from '../terminal/output.js';

/**
 * Reads JSON text from a file, or from stdin for `-`. Throws a UsageError that names the line of a
 * mistake.
 */
export async function readJson(file: string, terminal: Terminal): Promise<Buffer> {
  sayIfTyped(terminal, file, 'JSON');
  const text = await readText(file, terminal);
  checkJson(text, sourceName(file));
  return text;
}

/** `name`: where the text comes from. */
export function checkJson(text: Buffer, name: string): void {
  const problem = jsonProblem(text, 0, text.length);
  if (problem === null) return;
  const [, offset, reason] = /^offset (\d+): (.*)$/s.exec(problem.message) ?? [];
  if (offset === undefined) throw problem;
  const lines = text.toString('utf8', 0, Number(offset)).split(/\r\n?|\n/);
  throw new UsageError(`${name}:${lines.length}:${lines.at(-1)!.length + 1}: ${reason}`);
}

/** A filter as JSON text, which keeps every digit. Throws a UsageError that says where it is no JSON. */
export function filterArgument(text: string): Buffer {
  const bytes = Buffer.from(text, 'utf8');
  checkJson(bytes, 'the filter');
  return bytes;
}
