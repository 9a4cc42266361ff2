// The node takes any number of paths for an input, because a path may name an array. A forgotten
// column would show only in the first prediction, so `cairn model push` says what looks wrong.

import type { InputSpec } from '../../../plugins/models/model-json.js';

/** Only a table of a fixed width has columns. One path that the user chose is taken for an array. */
export function inputWarnings(inputs: readonly InputSpec[], mappings: readonly string[]): string[] {
  return inputs.flatMap(({ name, shape, paths }) => {
    const columns = shape.length === 2 ? shape[1]! : -1;
    if (columns < 1 || paths.length === columns) return [];
    const input = `the input ${JSON.stringify(name)} has ${columns} ${columns === 1 ? 'column' : 'columns'}`;
    if (!mappings.some((mapping) => mapping.startsWith(`${name}=`))) {
      const remedy = `To fill it from other members, push again with --input ${name}=PATH,PATH`;
      return [`${input} and no --input, so predict and score read an array in the member of that name. ${remedy}`];
    }
    if (paths.length === 1) return [];
    const result = paths.length > columns ? 'fail' : 'fail unless arrays give the other columns';
    return [`${input}, but --input names ${paths.length} paths, so predict and score ${result}`];
  });
}
