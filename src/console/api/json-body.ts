/** With these types a node expects `{"value": ...}` in a PUT, so HTTP cannot write raw bytes that have such a type. */
export function needsJsonBody(contentType: string): boolean {
  return /^\s*(?:application\/(?:json|x-www-form-urlencoded)\s*)?(?:;|$)/i.test(contentType);
}

/** `contentType` is that of a stored value, so '' means JSON. */
export function isUnwritableType(contentType: string): boolean {
  return contentType !== '' && needsJsonBody(contentType);
}
