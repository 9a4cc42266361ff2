import fs from 'node:fs';
import path from 'node:path';
import { Prng } from '../../sim/prng.ts';
import { runCommand, startBackup, startCairn } from '../runner/cairn-node.ts';
import { root, runTool } from '../runner/child.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { interleave, ratioFigure, type Contestant } from '../runner/statistics.ts';

const LINES = 200_000;
const TEXT_CHARACTERS = 880;
const VOCABULARY = 2000;
const BYTES_PER_MB = 1e6;

/** Values of 1 KB: some short members, and a text of words that compresses about as prose does. */
function writeFile(file: string, lines: number): void {
  const prng = new Prng(1);
  const words = Array.from({ length: VOCABULARY }, () =>
    String.fromCharCode(...Array.from({ length: 2 + prng.below(8) }, () => 97 + prng.below(26))),
  );
  const descriptor = fs.openSync(file, 'w');
  for (let id = 0; id < lines; id++) {
    let text = '';
    while (text.length < TEXT_CHARACTERS) text += `${prng.pick(words)} `;
    const value = {
      id,
      name: prng.pick(words),
      price: prng.below(10_000) / 100,
      tags: [prng.pick(words), 'new'],
      text,
    };
    fs.writeSync(descriptor, `${JSON.stringify({ key: `doc:${id}`, value })}\n`);
  }
  fs.closeSync(descriptor);
}

/** The MB a second of a process, from its start to its end, by the size of the file afterwards. */
function timed(name: string, file: string, work: () => Promise<unknown>): Contestant {
  return {
    name: `${name}, MB/s`,
    async run() {
      const start = performance.now();
      await work();
      return fs.statSync(file).size / BYTES_PER_MB / ((performance.now() - start) / 1000);
    },
  };
}

/** Each command writes the same items into a new node, so a warm-up would change nothing. */
async function restoreFigure({ folder, rounds }: Bench, input: string, backup: string): Promise<Figure> {
  const intoNewNode = async (...command: string[]): Promise<number> => {
    const nodeFolder = path.join(folder, 'new');
    const node = await startCairn(nodeFolder);
    const rate = await timed(command[0]!, input, () => runCommand(node, ...command)).run(0);
    await node.child.stop('SIGKILL');
    fs.rmSync(nodeFolder, { recursive: true });
    return rate;
  };
  const [restores, imports]: [number[], number[]] = [[], []];
  for (let round = 0; round < rounds; round++) {
    restores.push(await intoNewNode('restore', backup, '--to=newest'));
    imports.push(await intoNewNode('import', input));
  }
  return ratioFigure(
    'restore',
    'cairn restore of the same values into a new node',
    { reach: 0.6, aim: 1, better: 'higher' },
    { name: 'Cairn', unit: 'MB/s', rounds: restores },
    { name: 'cairn import', unit: 'MB/s', rounds: imports },
  );
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const { folder, quick, rounds, seconds, say } = bench;
  const lines = quick ? 2000 : LINES;
  const [input, output] = [path.join(folder, 'in.ndjson'), path.join(folder, 'out.ndjson')];
  writeFile(input, lines);
  const node = await startCairn(folder);
  const parser = path.join(root, 'dist/bench/peers/parse-lines.js');
  const parsing = timed('parsing', input, () => runTool(process.execPath, [parser, input]));
  const importing = timed('import', input, () => runCommand(node, 'import', input));
  const exporting = timed('export', output, () => runCommand(node, 'export', '--output', output));
  const figureOf = async (name: string, ours: Contestant, reach: number, aim: number): Promise<Figure> => {
    const [own = [], parsed = []] = await interleave(rounds, seconds, [ours, parsing], say);
    return ratioFigure(
      name,
      `cairn ${name} of ${lines.toLocaleString('en')} values of 1 KB`,
      { reach, aim, better: 'higher' },
      { name: 'Cairn', unit: 'MB/s', rounds: own },
      { name: 'parsing each line', unit: 'MB/s', rounds: parsed },
    );
  };
  // The export comes first, as each further import leaves an old version of every key.
  await runCommand(node, 'import', input);
  const exported = await figureOf('export', exporting, 0.8, 2);
  // The last line of an export has the count.
  const found = Number(await runTool(process.execPath, [parser, output])) - 1;
  if (found !== lines) throw new Error(`expected an export of ${lines} items, found ${found}`);
  const imported = await figureOf('import', importing, 0.4, 0.8);
  const backup = path.join(folder, 'backup');
  await startBackup(node, backup);
  await node.child.stop();
  return [imported, exported, await restoreFigure(bench, input, backup)];
}

export const importExport: Row = {
  name: 'import-export',
  title: 'cairn import and cairn export against a process that only parses the file, and cairn restore',
  run,
};
