import { JsonText } from '../../encoding/json/json-text.js';

/**
 * A JSON value in lines that can be compared: one member or element a line without a comma, and the
 * members in the order of their names. Numbers keep every digit.
 */
export function jsonLines(value: Uint8Array): string[] {
  const json = new JsonText(value);
  const lines: string[] = [];
  write(json, 0, '', lines);
  return lines;
}

/** `lead`: the spaces and the name before the value. The recursion is at most 128 deep. */
function write(json: JsonText, value: number, lead: string, lines: string[]): void {
  const isArray = json.isArray(value);
  if (!isArray && !json.isObject(value)) {
    lines.push(lead + json.source(value));
    return;
  }
  const [open, close] = isArray ? '[]' : '{}';
  const children = [...json.children(value)];
  if (children.length === 0) {
    lines.push(lead + open + close);
    return;
  }
  lines.push(lead + open);
  const indent = /^ */.exec(lead)![0];
  if (isArray) for (const child of children) write(json, child, `${indent}  `, lines);
  else {
    const members = children.map((name) => ({ name: json.source(name), value: name + 1 }));
    members.sort((a, b) => (a.name < b.name ? -1 : 1));
    for (const member of members) write(json, member.value, `${indent}  ${member.name}: `, lines);
  }
  lines.push(indent + close);
}
