import type { Command } from 'commander';
import type { RawKeyVersion } from '../../../client/index.ts';
import { withClient } from '../../connect/connection.ts';
import { NotFoundError } from '../../exit-code.ts';
import { addPrintedKeyOptions, keyArgument, type PrintedKeyOptions } from '../../input/key-argument.ts';
import { wholeNumber } from '../../input/numbers.ts';
import { entryMembers, jsonObject, keyMembers, say, timeOf, valueCell, type Terminal } from '../../terminal/output.ts';
import { printLines, printTable } from '../../terminal/streamed-output.ts';
import { rawValue } from '../../terminal/raw-lines.ts';

type Options = PrintedKeyOptions & { readonly limit?: number };

/** The first revision of the history, as long as no version has been discarded. */
const NO_FLOOR = 1;
const HEADER = ['TIME', 'REVISION', 'EXPIRES', 'VALUE'];

export function defineLog(log: Command, terminal: Terminal): void {
  log
    .option('--limit <count>', 'print at most this many versions', wholeNumber(1))
    .addHelpText(
      'after',
      `
The newest version comes first. Nodes keep old versions for 10 minutes, or for their
--history-window. With -o json each line is one version, with -o raw one value.

Examples:
  cairn log user:123                        when the key was written, and what
  cairn diff user:123                       what the last write has changed
  cairn get user:123 --at 96839417856000    the whole value of one version
  cairn restore user:123 --at 5m            writes the value of 5 minutes ago again`,
    )
    .action(runLog.bind(null, terminal));
  addPrintedKeyOptions(log, 'table');
}

async function runLog(terminal: Terminal, text: string, options: Options): Promise<void> {
  const key = keyArgument(text, options);
  const { output, limit } = options;
  await withClient(options, async (client) => {
    let count = 0;
    let minRevision = 0;
    async function* versions(): AsyncGenerator<RawKeyVersion> {
      const all = client.versionsRaw(key, limit === undefined ? {} : { limit });
      let next = await all.next();
      for (; !next.done; next = await all.next()) {
        count++;
        yield next.value;
      }
      minRevision = next.value;
    }
    if (output === 'table') await printTable(terminal, HEADER, versions(), rowOf);
    else
      await printLines(terminal, versions(), (each) =>
        output === 'raw' ? rawLine(terminal, each) : lineOf(key, each),
      );
    if (count === 0) throw new NotFoundError(nothingSince(text, minRevision));
    const isWhole = minRevision === NO_FLOOR || limit !== undefined;
    if (output === 'table' && !isWhole) say(terminal, `The history begins at ${timeOf(minRevision)}.`);
  });
}

export function nothingSince(key: string, minRevision: number): string {
  const since = minRevision === NO_FLOOR ? '' : ` since ${timeOf(minRevision)}`;
  return `key_not_found: there was nothing under ${JSON.stringify(key)}${since}`;
}

function rowOf(version: RawKeyVersion): string[] {
  const written = [timeOf(version.revision), String(version.revision)];
  if (version.deleted) return [...written, '', 'deleted'];
  const expiresAt = version.expiresAt?.toISOString() ?? '';
  return [...written, version.expired ? `expired ${expiresAt}` : expiresAt, valueCell(version)];
}

/** A deleted version is an empty line. */
function rawLine(terminal: Terminal, version: RawKeyVersion): Uint8Array {
  return version.deleted ? new Uint8Array(0) : rawValue(terminal, version);
}

function lineOf(key: Uint8Array, version: RawKeyVersion): Uint8Array {
  const time = JSON.stringify(timeOf(version.revision));
  const members = version.deleted
    ? { revision: String(version.revision), deleted: 'true' }
    : { ...entryMembers(version), expired: version.expired ? 'true' : undefined };
  return Buffer.from(jsonObject({ ...keyMembers(key), ...members, time }));
}
