// Tables write numbers in ways that JSON does not. Some spellings have only one meaning, such as .5. Other spellings may
// be text: (3) is a loss or a footnote, and +49 is a gain or a dialling code. Only --number converts those.

/** What R, pandas, spreadsheets and database dumps write for a missing value. */
const MISSING = /^(?:NA|#?N\/A|<NA>|NaN|NULL|None|\\N)$/i;

export function isMissingMarker(cell: string): boolean {
  return MISSING.test(cell);
}

/** Replaces a typographic minus, and adds the zero that a fraction lacks. */
export function standardSpelling(cell: string): string {
  return cell.replaceAll(/[−–－]/g, '-').replace(/^-?(?=[.,]\d)/, (sign) => `${sign}0`);
}

/** Removes a currency sign, a percent sign, a plus and a final point. Turns (3) and 3- into -3. */
export function withoutFormatting(cell: string): string {
  const bare = standardSpelling(cell)
    .replace(/(?<!\d)\p{Sc}|[\p{Sc}%](?=\)?$)/u, '')
    .trim();
  const signed = bare.replace(/^\((.*)\)$/, '-$1').replace(/^(.*)-$/, '-$1');
  return standardSpelling(
    signed
      .replace(/^-\s+/, '-')
      .replace(/^\+(?!-)/, '')
      .replace(/\.$/, '')
      .trim(),
  );
}
