/** Decodes base64 strictly. Returns null for invalid input, in which `Buffer` would silently skip characters. */
export function fromBase64(text: string): Buffer | null {
  const bytes = Buffer.from(text, 'base64');
  return bytes.toString('base64') === text ? bytes : null;
}
