import assert from 'node:assert/strict';
import { test } from 'node:test';
import { addressOfPeer, ipAddressText, networkOf } from '../../../src/server/api/client-address.ts';

function bytes(...groups: readonly number[]): ArrayBuffer {
  return new Uint8Array(groups.flatMap((group) => [group >> 8, group & 0xff])).buffer;
}

test('both protocols name an address alike', () => {
  assert.equal(ipAddressText(new Uint8Array([10, 0, 0, 7]).buffer), '10.0.0.7');
  assert.equal(ipAddressText(bytes(0, 0, 0, 0, 0, 0xffff, 0x0a00, 7)), '10.0.0.7');
  assert.equal(ipAddressText(bytes(0, 0, 0, 0, 0, 0, 0, 1)), '::1');
  assert.equal(ipAddressText(bytes(0x2001, 0xdb8, 0, 0, 1, 0, 0, 0xab)), '2001:db8::1:0:0:ab');
  assert.equal(ipAddressText(new ArrayBuffer(0)), 'unknown');
  assert.equal(addressOfPeer('10.0.0.7:51422'), '10.0.0.7');
  assert.equal(addressOfPeer('::ffff:10.0.0.7:51422'), '10.0.0.7');
  assert.equal(addressOfPeer('::1:51422'), '::1');
  assert.equal(addressOfPeer('fe80::1%eth0:51422'), 'fe80::1');
  assert.equal(addressOfPeer('unknown:0'), 'unknown');
});

test('all addresses of one machine count as one sender', () => {
  assert.equal(networkOf('10.0.0.7'), '10.0.0.7');
  assert.equal(networkOf('2001:db8::1:0:0:ab'), '2001:db8:0:0');
  assert.equal(networkOf('2001:db8::ff'), networkOf('2001:db8:0:0:1:2:3:4'));
  assert.notEqual(networkOf('2001:db8:0:1::ff'), networkOf('2001:db8::ff'));
  assert.equal(networkOf('::1'), '0:0:0:0');
});
