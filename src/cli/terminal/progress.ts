import { createRequire } from 'node:module';
import { beforeEndBySignal } from '../process/end-signals.ts';
import type { Terminal } from './output.ts';
import { unguarded } from './terminal-guard.ts';

export interface Progress {
  update(done: number): void;
  stop(): void;
}

const NO_PROGRESS = { update() {}, stop() {}, [Symbol.dispose]() {} };

/** Shows a bar on stderr if that is a terminal, or a count when `total` is 0 (not known). */
export function startProgress(terminal: Terminal, label: string, total: number): Progress & Disposable {
  if (terminal.stderr.isTTY !== true) return NO_PROGRESS;
  // The library has some 20 modules, which a command in a script need not load.
  const { Presets, SingleBar } = createRequire(import.meta.url)('cli-progress') as typeof import('cli-progress');
  const format = total === 0 ? `${label} {value}` : `${label} {bar} {percentage}% {value}/{total}`;
  const bar = new SingleBar(
    { format, stream: unguarded(terminal.stderr), hideCursor: true, clearOnComplete: true },
    Presets.shades_classic,
  );
  bar.start(total, 0);
  // The bar hides the cursor and turns line wrap off. The terminal would stay like that.
  const restore = (): void => bar.stop();
  const forgetSignals = beforeEndBySignal(restore);
  process.once('exit', restore);
  const stop = (): void => {
    restore();
    forgetSignals();
    process.off('exit', restore);
  };
  return { update: (done) => bar.update(done), stop, [Symbol.dispose]: stop };
}
