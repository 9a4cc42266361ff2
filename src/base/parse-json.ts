// `JSON.parse` can return a wrong member name (nodejs/node#63785). V8 compares the text of a name
// with the names of earlier objects before it decodes the escapes. So after `{"C:\\":1}`, the text `{"C:\u00e9":1}` has
// the member `C:\` too. A wrong name therefore comes from a name with an escape, and always contains a backslash.

/** Matches the last escape of a member name. Each attempt ends at the next backslash, so the search is linear. */
const ESCAPED_NAME = /\\.[^"\\]*"\s*:/;
const TOKEN = /[[\]{}"]|[^\s,:[\]{}]+/g;
const CONFUSES_NAMES = confusesNames();

/** Works like `JSON.parse`. Use it for every text whose member names a user may have chosen. */
export function parseJsonText(text: string): unknown {
  const value: unknown = JSON.parse(text);
  const isDoubtful = CONFUSES_NAMES && text.includes('\\') && ESCAPED_NAME.test(text) && hasBackslashInName(value);
  return isDoubtful ? parseTokens(text, JSON.parse) : value;
}

function confusesNames(): boolean {
  const [, second] = JSON.parse(String.raw`[{"cairn probe":0,"\\":0},{"cairn probe":0,"\n":0}]`) as object[];
  const third = JSON.parse(String.raw`{"cairn probe":0,"\t":0}`) as object;
  return !('\n' in second! && '\t' in third);
}

function hasBackslashInName(value: unknown): boolean {
  for (const pending = [value]; pending.length > 0;) {
    const part = pending.pop();
    if (typeof part !== 'object' || part === null) continue;
    if (!Array.isArray(part) && Object.keys(part).some((name) => name.includes('\\'))) return true;
    for (const member of Object.values(part)) pending.push(member);
  }
  return false;
}

/** Builds the objects and arrays of a valid text, and leaves strings and other scalars to `parseScalar`. */
export function parseTokens(text: string, parseScalar: (token: string) => unknown): unknown {
  const enclosing: unknown[][] = [];
  // The elements of the innermost open array, or the names and values of the innermost open object.
  let parts: unknown[] = [];
  TOKEN.lastIndex = 0;
  for (let match = TOKEN.exec(text); match !== null; match = TOKEN.exec(text)) {
    const [token] = match;
    if (token === '[' || token === '{') {
      enclosing.push(parts);
      parts = [];
    } else if (token === ']' || token === '}') {
      const container = token === ']' ? parts : objectOf(parts);
      parts = enclosing.pop()!;
      parts.push(container);
    } else {
      if (token === '"') TOKEN.lastIndex = endOfString(text, match.index);
      parts.push(parseScalar(text.slice(match.index, TOKEN.lastIndex)));
    }
  }
  return parts[0];
}

function endOfString(text: string, start: number): number {
  let at = start + 1;
  while (text[at] !== '"') at += text[at] === '\\' ? 2 : 1;
  return at + 1;
}

/** `Object.fromEntries` treats `__proto__` as an ordinary name, as `JSON.parse` does. */
function objectOf(namesAndValues: readonly unknown[]): object {
  const entries: [string, unknown][] = [];
  for (let i = 0; i < namesAndValues.length; i += 2) entries.push([namesAndValues[i] as string, namesAndValues[i + 1]]);
  return Object.fromEntries(entries);
}
