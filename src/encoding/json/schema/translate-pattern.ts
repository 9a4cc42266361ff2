import { invalidRequest } from '../../../base/errors.ts';

/** The white space of JavaScript's `\s`, and everything else, as parts of a class. */
const SPACE =
  '\\t\\n\\v\\f\\r \\x{a0}\\x{1680}\\x{2000}-\\x{200a}\\x{2028}\\x{2029}\\x{202f}\\x{205f}\\x{3000}\\x{feff}';
const NOT_SPACE =
  '\\x{0}-\\x{8}\\x{e}-\\x{1f}!-\\x{9f}\\x{a1}-\\x{167f}\\x{1681}-\\x{1fff}\\x{200b}-\\x{2027}\\x{202a}-\\x{202e}' +
  '\\x{2030}-\\x{205e}\\x{2060}-\\x{2fff}\\x{3001}-\\x{fefe}\\x{ff00}-\\x{10ffff}';

/** RE2 knows only the short names. */
const CATEGORIES: Readonly<Record<string, string>> = {
  Letter: 'L',
  Cased_Letter: 'LC',
  Uppercase_Letter: 'Lu',
  Lowercase_Letter: 'Ll',
  Titlecase_Letter: 'Lt',
  Modifier_Letter: 'Lm',
  Other_Letter: 'Lo',
  Mark: 'M',
  Nonspacing_Mark: 'Mn',
  Spacing_Mark: 'Mc',
  Enclosing_Mark: 'Me',
  Number: 'N',
  Decimal_Number: 'Nd',
  digit: 'Nd',
  Letter_Number: 'Nl',
  Other_Number: 'No',
  Punctuation: 'P',
  punct: 'P',
  Connector_Punctuation: 'Pc',
  Dash_Punctuation: 'Pd',
  Open_Punctuation: 'Ps',
  Close_Punctuation: 'Pe',
  Initial_Punctuation: 'Pi',
  Final_Punctuation: 'Pf',
  Other_Punctuation: 'Po',
  Symbol: 'S',
  Math_Symbol: 'Sm',
  Currency_Symbol: 'Sc',
  Modifier_Symbol: 'Sk',
  Other_Symbol: 'So',
  Separator: 'Z',
  Space_Separator: 'Zs',
  Line_Separator: 'Zl',
  Paragraph_Separator: 'Zp',
  Other: 'C',
  Control: 'Cc',
  cntrl: 'Cc',
  Format: 'Cf',
  Surrogate: 'Cs',
  Private_Use: 'Co',
};

/** One token: an escape, or any other character. */
const ESCAPE =
  String.raw`\\u\{([0-9a-fA-F]+)\}|\\u([dD][89abAB][0-9a-fA-F]{2})\\u([dD][c-fC-F][0-9a-fA-F]{2})|` +
  String.raw`\\u([0-9a-fA-F]{4})|\\x([0-9a-fA-F]{2})|\\c([A-Za-z])|\\([pP])\{([^}]*)\}|\\(k<|[1-9])|\\([^])|([^])`;
const IN_CLASS = new RegExp(ESCAPE, 'uy');
/**
 * Outside of a class there are three more tokens: an empty class, a lookaround, and the beginning
 * of a named group.
 */
const OUTSIDE = new RegExp(
  String.raw`${ESCAPE.slice(0, -'|([^])'.length)}|(\[\^?\])|\(\?(<?[=!])|\(\?<[^>]*>|([^])`,
  'uy',
);

/**
 * Turns a pattern of JavaScript, which `RegExp` has accepted, into one of RE2 that matches the same
 * texts. Throws an error that names what RE2 can't do.
 */
export function translatePattern(source: string): string {
  let isInClass = false;
  let result = '';
  for (let at = 0; at < source.length;) {
    const tokens = isInClass ? IN_CLASS : OUTSIDE;
    tokens.lastIndex = at;
    const match: RegExpExecArray = tokens.exec(source)!;
    const [token, braced, high, low, four, two, control, property, name, reference, escaped, ...rest] = match;
    const [empty, look, plain]: readonly (string | undefined)[] = isInClass ? [undefined, undefined, rest[0]] : rest;
    at += token.length;
    const code = braced ?? four ?? two;
    if (code !== undefined) result += `\\x{${code}}`;
    else if (high !== undefined && low !== undefined) {
      result += `\\x{${((parseInt(high, 16) - 0xd800) * 0x400 + parseInt(low, 16) - 0xdc00 + 0x10000).toString(16)}}`;
    } else if (control !== undefined) result += `\\x{${(control.charCodeAt(0) % 32).toString(16)}}`;
    else if (property !== undefined && name !== undefined) result += `\\${property}{${propertyOf(name)}}`;
    else if (reference !== undefined) throw invalidRequest('a reference to a group');
    else if (escaped !== undefined) result += translateEscape(escaped, isInClass);
    else if (empty !== undefined) result += empty === '[]' ? '[^\\x{0}-\\x{10ffff}]' : '[\\x{0}-\\x{10ffff}]';
    else if (look !== undefined) throw invalidRequest(look.startsWith('<') ? 'a lookbehind' : 'a lookahead');
    else if (plain === undefined) result += '(?:';
    else if (isInClass) {
      isInClass = plain !== ']';
      // RE2 reads [: as the beginning of a named class.
      result += plain === '[' ? '\\[' : plain;
    } else {
      isInClass = plain === '[';
      result += plain === '.' ? '[^\\n\\r\\x{2028}\\x{2029}]' : plain;
    }
  }
  return result;
}

function translateEscape(letter: string, isInClass: boolean): string {
  switch (letter) {
    case 's':
      return isInClass ? SPACE : `[${SPACE}]`;
    case 'S':
      return isInClass ? NOT_SPACE : `[^${SPACE}]`;
    case '0':
      return '\\x{0}';
    case 'b':
      return isInClass ? '\\x{8}' : '\\b';
    default:
      // Other letters mean themselves, and RE2 refuses to escape them.
      return /[dDwWBtnvfr\x21-\x2f:-@[-`{-~]/.test(letter) ? `\\${letter}` : letter;
  }
}

function propertyOf(name: string): string {
  const [key = '', value] = name.split('=');
  if (value === undefined) return CATEGORIES[key] ?? key;
  if (['General_Category', 'gc'].includes(key)) return CATEGORIES[value] ?? value;
  if (['Script', 'sc'].includes(key)) return value;
  throw invalidRequest(`the property ${name}`);
}
