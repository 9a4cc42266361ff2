/** Decodes base64. Returns null for other text, of which `Buffer` would skip characters. */
export function fromBase64(text: string): Buffer | null {
  const bytes = Buffer.from(text, 'base64');
  return bytes.toString('base64') === text ? bytes : null;
}
