/** The media type in lower case, without parameters. */
export function mediaTypeOf(contentType: string): string {
  const semicolon = contentType.indexOf(';');
  return (semicolon === -1 ? contentType : contentType.slice(0, semicolon)).trim().toLowerCase();
}

/** True for `application/json` in any spelling, such as `application/json; charset=utf-8`. */
export function isJsonType(contentType: string): boolean {
  return mediaTypeOf(contentType) === 'application/json';
}
