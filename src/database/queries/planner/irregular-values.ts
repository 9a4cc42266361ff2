import type { AccessPath } from './access-path.ts';
import type { Sample } from './sample.ts';

const MAX_COUNTED_ROWS = 10_000;
const CAUSES = 'more than 100 elements in a field with [], an array in a field without [], or a key above 1,024 bytes';

/** Every query with an index reads all its irregular values. Nothing else in a plan shows that cost. */
export async function irregularWarnings(paths: readonly AccessPath[], sample: Sample): Promise<string[]> {
  const wide = sample.wide ?? sample;
  const warnings: string[] = [];
  for (const path of paths) {
    const rows = await wide.countIrregular(path, MAX_COUNTED_ROWS);
    if (rows === 0) continue;
    const bound = rows === MAX_COUNTED_ROWS ? 'at least ' : wide.scale > 1 ? 'about ' : '';
    const count = Math.round(rows * wide.scale);
    const values = `${bound}${count} irregular ${count === 1 ? 'value' : 'values'}`;
    warnings.push(`every lookup in index "${path.index.name}" also reads ${values}, which it cannot index: ${CAUSES}`);
  }
  return warnings;
}
