// A node below cluster version 22 takes each step of `fields` for a name, and would omit a selected element. So the nodes
// that read return the whole member in front of the first position, and the node that runs the query projects the page.

import { JsonText } from '../../encoding/json/json-text.ts';
import { parsePath, positionOfStep, type Path } from '../../encoding/json/filter/path.ts';
import { findValue } from '../../encoding/json/find.ts';
import { parsePointer, pointerTo } from '../../encoding/json/pointer.ts';
import { Projection } from '../../encoding/json/query/projection.ts';

const ITEMS = parsePointer('/items');
const VALUE = parsePointer('/value');
/** The page, its list of items, and each item. */
const PAGE_LEVELS = 3;

export function beforePosition(path: Path): Path {
  const first = path.steps.findIndex((step) => positionOfStep(step) !== null);
  return first === -1 ? path : parsePath(pointerTo(path.steps.slice(0, first).map(String)), '/fields');
}

/** The response to `explain` has no items, and stays as it is. */
export function projectedPage(page: Uint8Array, fields: readonly Path[]): Uint8Array {
  const text = new JsonText(page, PAGE_LEVELS);
  const items = findValue(text, ITEMS);
  const projection = new Projection(fields);
  const parts: Uint8Array[] = [];
  let copied = 0;
  for (const item of items === null ? [] : text.children(items)) {
    const value = findValue(text, VALUE, item)!;
    const projected = projection.apply(page, text.start(value), text.end(value));
    parts.push(page.subarray(copied, text.start(value)), Buffer.from(projected.view()));
    copied = text.end(value);
  }
  return Buffer.concat([...parts, page.subarray(copied)]);
}
