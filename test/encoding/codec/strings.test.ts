import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import {
  decodeError,
  decodeRequest,
  encodeError,
  encodeRequestFrame,
} from '../../../src/encoding/codec/client-protocol.ts';
import { decodeEtcd, encodeEtcd } from '../../../src/encoding/codec/etcd-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../src/encoding/codec/frame.ts';
import { decodePeerMessage, peerWire } from '../../../src/encoding/codec/peer-protocol.ts';

const ROUND_TRIPS: Readonly<Record<string, (text: string) => unknown>> = {
  'a list in a request': (text) => {
    const frame = encodeRequestFrame({ id: 1, get: { fields: [text] } });
    return decodeRequest(frame, FRAME_HEADER_BYTES, frame.length).get?.fields?.[0];
  },
  'the message of an error': (text) => decodeError(encodeError(new CairnError('invalid_request', text))).message,
  'a detail of an error': (path) =>
    decodeError(encodeError(new CairnError('invalid_request', '', { extra: { path } }))).extra?.['path'],
  'a message between nodes': (zone) => decodePeerMessage(peerWire.Hello, peerWire.Hello.encode({ zone }).finish()).zone,
  'a message of etcd': (version) => decodeEtcd('StatusResponse', encodeEtcd('StatusResponse', { version })).version,
};

for (const [name, roundTrip] of Object.entries(ROUND_TRIPS)) {
  test(`half of a surrogate pair in ${name} arrives as U+FFFD`, () => {
    // protobufjs encodes strings below 40, below 128 and from 128 characters in different ways.
    for (const length of [0, 60, 200]) {
      const stem = 'a'.repeat(length);
      assert.equal(roundTrip(`${stem}\ude00é😀\ud83d`), `${stem}\ufffdé😀\ufffd`);
    }
  });
}
