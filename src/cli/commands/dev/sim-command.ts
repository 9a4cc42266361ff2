import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { packageFile } from '../../../base/package-file.ts';
import { ReportedError } from '../../exit-code.ts';
import type { Terminal } from '../../terminal/output.ts';

/** Built from sim/, and published with the command. */
const SIMULATOR = packageFile('dist/sim/main.js');

interface Simulator {
  main(
    parameters: readonly string[],
    output: {
      readonly command: string;
      readonly out: (text: string) => void;
      readonly err: (text: string) => void;
      readonly nowMs: () => number;
    },
  ): Promise<number>;
}

export function defineSim(sim: Command, terminal: Terminal): void {
  sim
    // The simulator reads its own options, --help included.
    .helpOption(false)
    .allowUnknownOption()
    .action(runSim.bind(null, terminal));
}

async function runSim(terminal: Terminal, options: readonly string[]): Promise<void> {
  if (!existsSync(SIMULATOR)) {
    throw new Error('the simulator is not installed: container images leave it out, the npm package has it');
  }
  const { main } = (await import(SIMULATOR.href)) as Simulator;
  const exitCode = await main(options, {
    command: 'cairn sim',
    out: (text) => void terminal.stdout.write(text),
    err: (text) => void terminal.stderr.write(text),
    nowMs: () => performance.now(),
  });
  if (exitCode !== 0) throw new ReportedError(exitCode);
}
