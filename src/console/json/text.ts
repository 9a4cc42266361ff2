// JSON as text. The node keeps the text of a value, so `1.10` and numbers of 20 digits must pass
// through the console unchanged, which `JSON.parse` would not do.

const INDENT = '  ';
const UTF_8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Null if the bytes are not UTF-8. Otherwise encoding the text gives the same bytes again. */
export function exactText(bytes: ArrayBuffer | Uint8Array): string | null {
  try {
    return UTF_8.decode(bytes);
  } catch {
    return null;
  }
}

/** Each member of an object, as text. The text must be valid JSON. */
export function members(text: string): Map<string, string> {
  const found = new Map<string, string>();
  for (const [name, { valueStart, end }] of childrenOf(text, skipSpace(text, 0)))
    found.set(name, text.slice(valueStart, end));
  return found;
}

/** Each element of an array, as text. */
export function elements(text: string): string[] {
  return [...members(text).values()];
}

/**
 * Makes a function that finds where a JSON Pointer leads in the text: to the name of a member, or
 * to an element. For what is missing it finds the nearest thing around it. The text must be valid
 * JSON.
 */
export function pointerFinder(text: string): (pointer: string) => number {
  // A hundred pointers may lead into one array of a megabyte.
  const known = new Map<number, Map<string, Child>>();
  return (pointer) => {
    const start = skipSpace(text, 0);
    let found: Child = { start, valueStart: start, end: text.length };
    for (const part of pointer.split('/').slice(1)) {
      const children = known.get(found.valueStart) ?? childrenOf(text, found.valueStart);
      known.set(found.valueStart, children);
      const child = children.get(part.replaceAll('~1', '/').replaceAll('~0', '~'));
      if (child === undefined) break;
      found = child;
    }
    return found.start;
  };
}

interface Child {
  readonly start: number;
  readonly valueStart: number;
  readonly end: number;
}

/** The members of an object by name, or the elements of an array by index. */
function childrenOf(text: string, parent: number): Map<string, Child> {
  const found = new Map<string, Child>();
  const isObject = text[parent] === '{';
  if (!isObject && text[parent] !== '[') return found;
  let start = skipSpace(text, parent + 1);
  while (start < text.length && text[start] !== '}' && text[start] !== ']') {
    const nameEnd = isObject ? endOfString(text, start) : start;
    const valueStart = isObject ? skipSpace(text, skipSpace(text, nameEnd) + 1) : start;
    const name = isObject ? (JSON.parse(text.slice(start, nameEnd)) as string) : String(found.size);
    const end = endOfValue(text, valueStart);
    found.set(name, { start, valueStart, end });
    start = skipSpace(text, end);
    if (text[start] === ',') start = skipSpace(text, start + 1);
  }
  return found;
}

const SCALAR_END = /[\s,\]}]/g;
/** Inside of an array or object only these matter. */
const BRACKET_OR_STRING = /[{}[\]"]/g;

function endOfValue(text: string, start: number): number {
  const first = text[start];
  if (first === '"') return endOfString(text, start);
  if (first !== '{' && first !== '[') {
    SCALAR_END.lastIndex = start;
    return SCALAR_END.exec(text)?.index ?? text.length;
  }
  let depth = 0;
  BRACKET_OR_STRING.lastIndex = start;
  while (BRACKET_OR_STRING.test(text)) {
    const end = BRACKET_OR_STRING.lastIndex;
    const mark = text[end - 1];
    if (mark === '"') BRACKET_OR_STRING.lastIndex = endOfString(text, end - 1);
    else if (mark === '{' || mark === '[') depth++;
    else if (--depth === 0) return end;
  }
  return text.length;
}

/** The position behind the closing quote. */
function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end !== -1; end = text.indexOf('"', end + 1)) {
    let slashes = 0;
    while (text[end - 1 - slashes] === '\\') slashes++;
    if (slashes % 2 === 0) return end + 1;
  }
  return text.length;
}

function skipSpace(text: string, from: number): number {
  let i = from;
  while (i < text.length && ' \n\r\t'.includes(text[i]!)) i++;
  return i;
}

const TOKEN = /"[^"\\]*(?:\\[^][^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g;

/** One member or element a line, as `JSON.stringify` would do. Changes only spaces. */
export function indented(text: string): string {
  const parts: string[] = [];
  let depth = 0;
  let previous = '';
  const line = (): void => void parts.push(`\n${INDENT.repeat(depth)}`);
  for (const [token] of text.matchAll(TOKEN)) {
    const isEnd = token === '}' || token === ']';
    const isEmpty = isEnd && (previous === '{' || previous === '[');
    if (isEnd) depth--;
    if ((isEnd && !isEmpty) || (!isEnd && (previous === '{' || previous === '['))) line();
    parts.push(token);
    if (token === '{' || token === '[') depth++;
    else if (token === ',') line();
    else if (token === ':') parts.push(' ');
    previous = token;
  }
  return parts.join('');
}

/** Without spaces between the tokens. */
export function compact(text: string): string {
  return (text.match(TOKEN) ?? []).join('');
}
