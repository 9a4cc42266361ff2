export interface SyntaxProblem {
  /** Position in the text. */
  readonly at: number;
  readonly message: string;
}

type Expected =
  | 'a value'
  | 'a value or ]'
  | 'a name in quotes'
  | 'a name in quotes or }'
  | ':'
  | ', or }'
  | ', or ]'
  | 'the end';

const SCALAR =
  /"(?:[^"\\]|\\(?:["\\/bfnrt]|u[\da-fA-F]{4}))*"|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?(?![\w.])|(?:true|false|null)(?!\w)/y;

/**
 * Where and why a text is no JSON; null if it is. Browsers word the errors of `JSON.parse`
 * differently, and often leave out the position.
 */
export function syntaxProblem(text: string): SyntaxProblem | null {
  if (text !== last.text) last = { text, problem: isJson(text) ? null : firstProblem(text) };
  return last.problem;
}

/** Caches the last result, because the editor and the save button check the same text of up to a megabyte. */
let last: { readonly text: string; readonly problem: SyntaxProblem | null } = { text: 'null', problem: null };

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

function firstProblem(text: string): SyntaxProblem {
  const open: string[] = [];
  let expected: Expected = 'a value';
  const afterValue = (): Expected => (open.length === 0 ? 'the end' : open.at(-1) === '{' ? ', or }' : ', or ]');
  for (let i = 0; ;) {
    while (i < text.length && ' \n\r\t'.includes(text[i]!)) i++;
    const found = text[i];
    if (found === undefined) return { at: text.length, message: `expected ${expected}, found the end of the text` };
    const closes = found === '}' || found === ']';
    const takesValue: boolean = expected === 'a value' || expected === 'a value or ]';
    const takesName: boolean = expected === 'a name in quotes' || expected === 'a name in quotes or }';
    if (closes && expected.endsWith(found)) {
      open.pop();
      expected = afterValue();
      i++;
    } else if (takesValue && (found === '{' || found === '[')) {
      open.push(found);
      expected = found === '{' ? 'a name in quotes or }' : 'a value or ]';
      i++;
    } else if (found === ':' && expected === ':') {
      expected = 'a value';
      i++;
    } else if (found === ',' && expected.startsWith(',')) {
      expected = open.at(-1) === '{' ? 'a name in quotes' : 'a value';
      i++;
    } else if (takesValue || (takesName && found === '"')) {
      SCALAR.lastIndex = i;
      const scalar = SCALAR.exec(text)?.[0];
      if (scalar === undefined) return unexpected(text, i, found === '"' ? 'a string without errors' : expected);
      const control = controlCharacter(scalar);
      if (control !== -1) return { at: i + control, message: CONTROL };
      expected = takesName ? ':' : afterValue();
      i += scalar.length;
    } else return unexpected(text, i, expected);
  }
}

const CONTROL = 'expected an escape such as \\n, found a line break or another control character';

function controlCharacter(scalar: string): number {
  for (let i = 0; i < scalar.length; i++) if (scalar[i]! < ' ') return i;
  return -1;
}

function unexpected(text: string, at: number, expected: string): SyntaxProblem {
  const found = /^(?:[\w.+-]{1,20}|.)/s.exec(text.slice(at, at + 20))![0];
  return { at, message: `expected ${expected}, found ${found}` };
}
