// JSON carries a key as text, or in a member that ends in `Base64` if the key is not UTF-8.

import { isUtf8 } from 'node:buffer';

export type NamedBytes<Member extends string> = Readonly<Partial<Record<Member | `${Member}Base64`, string>>>;

export function namedBytes<Member extends string>(member: Member, bytes: Buffer): NamedBytes<Member> {
  const json = isUtf8(bytes) ? { [member]: bytes.toString() } : { [`${member}Base64`]: bytes.toString('base64') };
  return json as NamedBytes<Member>;
}

/** Returns null if `json` has neither member. */
export function bytesNamed<Member extends string>(member: Member, json: NamedBytes<Member>): Buffer | null {
  const [text, base64] = [json[member], json[`${member}Base64`]];
  if (text !== undefined) return Buffer.from(text);
  return base64 === undefined ? null : Buffer.from(base64, 'base64');
}
