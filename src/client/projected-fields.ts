import type { Channel } from './connection/channel.ts';
import { requireMinor } from './node-version.ts';
import type { FieldsOptions } from './options.ts';

/** The minor version of the protocol that has added `fields` to gets, ranges and watches. */
const FIELDS_MINOR = 18;

/** The member of a request in proto/client.proto. */
export interface WireFields {
  readonly fields?: string[];
}

/** Copies the list, which the caller may change before the request is sent. */
export function wireFieldsOf({ fields }: FieldsOptions): WireFields {
  return fields === undefined ? {} : { fields: [...fields] };
}

/** An older node would skip `fields`, and send whole values. */
export function checkNodeProjects({ fields }: WireFields, channel: Channel): void {
  if (fields !== undefined) requireMinor(channel, FIELDS_MINOR, 'the option fields in a get, a range or a watch');
}
