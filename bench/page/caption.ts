// Tables are measured at different times and on different machines. So each table ends with a caption such as
// "*Cairn 0.8.0 and 0.9.0; Node.js 26; AMD EPYC*", which covers all lines of the table.
import type { SavedRun } from '../runner/report.ts';

const CAPTION = /^\*Cairn (.+); Node\.js (.+); (.+)\*$/;
const SEPARATOR = ' and ';

/** `oldCaption` describes the lines that the runs have not replaced. */
export function captionOf(runs: readonly SavedRun[], oldCaption = ''): string {
  const [, oldReleases, oldRuntimes, oldProcessors] = CAPTION.exec(oldCaption) ?? [];
  const listOf = (oldList: string | undefined, itemOf: (run: SavedRun) => string): string =>
    [...new Set([...(oldList?.split(SEPARATOR) ?? []), ...runs.map(itemOf)])].join(SEPARATOR);
  const releases = listOf(oldReleases, ({ release }) => release ?? '0.8.0 or earlier');
  const runtimes = listOf(oldRuntimes, ({ machine }) => machine.node.slice(1, machine.node.indexOf('.')));
  return `*Cairn ${releases}; Node.js ${runtimes}; ${listOf(oldProcessors, processorOf)}*`;
}

function processorOf({ machine }: SavedRun): string {
  return (machine.cpu ?? machine.platform).replace(/\(R\)|\(TM\)| Processor| @/g, '').trim();
}
