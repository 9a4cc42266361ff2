import { parseLine, type ExportEnd, type OperationLine } from '../../../streams/backup/format/line-reader.js';
import { CairnError } from '../../../base/errors.js';
import { jsonProblem } from '../../../encoding/codec/json-scan.js';
import { UsageError } from '../../exit-code.js';
import { readLines } from '../../input/input.js';
import { parseLooseLine, type OnMistake } from '../transfer/loose-line.js';
import type { Line } from '../transfer/operation-sender.js';
import { warn, type Terminal } from '../../terminal/output.js';

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const SPACE = 0x20;
const OPENING_BRACE = 0x7b;

/**
 * Reads the operations of a file and checks that each export in it is complete. Throws a UsageError
 * that names the line. A whole export comes from Cairn, so it must have nothing else. Other input
 * gets one warning for each kind of mistake that leaves its meaning clear.
 */
export async function* readOperations(
  file: string,
  terminal: Terminal,
  isWholeExport: boolean,
  { isQuiet = false } = {},
): AsyncGenerator<Line> {
  let number = 0;
  /** Operations of the current export. A file may hold several exports. */
  let count = 0;
  let hasEnded = false;
  const warned = new Set<string>();
  const onMistake: OnMistake = (kind, text) => {
    if (!isQuiet && !warned.has(kind)) warn(terminal, `line ${number}: ${text}. Further lines like it get no warning`);
    warned.add(kind);
  };
  for await (const line of splitAtReturns(readLines(file, terminal))) {
    number++;
    if (isBlank(line)) continue;
    const parsed = parse(number, line, isWholeExport ? null : onMistake);
    hasEnded = 'count' in parsed;
    if ('count' in parsed) {
      if (parsed.count !== count) {
        throw new UsageError(`line ${number}: expected ${parsed.count} lines of this export before it, found ${count}`);
      }
      count = 0;
      continue;
    }
    count++;
    yield { number, operation: parsed.operation, bytes: line.length };
  }
  if (isWholeExport && !hasEnded) {
    throw new UsageError(`expected {"done":true,...} in the last line, found the end: the export was cut off`);
  }
}

/** A carriage return alone ends a line too, unless it is white space within one JSON value. */
async function* splitAtReturns(lines: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  for await (const line of lines) {
    const first = line.indexOf(CARRIAGE_RETURN);
    if (first === -1 || first >= line.length - 2 || jsonProblem(line, 0, line.length) === null) yield line;
    else for (const part of line.toString('latin1').split(/(?<=\r)(?!\n)/)) yield Buffer.from(part, 'latin1');
  }
}

function isBlank(line: Buffer): boolean {
  return line.every((byte) => byte <= SPACE) || (line[0] !== OPENING_BRACE && line.toString().trim() === '');
}

function parse(number: number, line: Buffer, onMistake: OnMistake | null): OperationLine | ExportEnd {
  try {
    return onMistake === null ? parseLine(line) : parseLooseLine(line, onMistake);
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    const hint = line.at(-1) === LINE_FEED ? '' : ' (the input ends within this line: it may have been cut off)';
    throw new UsageError(`line ${number}: ${error.message}${hint}`, { cause: error });
  }
}
