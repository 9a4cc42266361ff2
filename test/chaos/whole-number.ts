/** Reads the value of a flag. */
export function wholeNumber(flag: string, text: string, min: number, max: number): number {
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  throw new Error(`--${flag}: expected a whole number from ${min} to ${max}, found "${text}"`);
}
