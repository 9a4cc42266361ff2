/**
 * An entry of `--cors-origin` as browsers write it in `Origin`. Other schemes than HTTP's stay as
 * they are.
 */
export function normalOrigin(entry: string): string {
  return /^https?:\/\/[^/?#@]+\/?$/i.test(entry) && URL.canParse(entry) ? new URL(entry).origin : entry;
}

/** Why a normal entry is probably a mistake, or null. */
export function originWarning(origin: string): string | null {
  if (origin === '*' || /^[a-z][a-z\d+.-]*:\/\/[^/?#@*\s]*$/i.test(origin)) return null;
  if (origin === 'null') return '--cors-origin: "null" allows all websites, as any page can hide its origin';
  return `--cors-origin: "${origin}" allows no page; expected origins such as https://app.example or capacitor://localhost`;
}
