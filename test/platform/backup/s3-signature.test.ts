import assert from 'node:assert/strict';
import { test } from 'node:test';
import { expectedSignature, sha256 } from './s3-signature.ts';

const SCOPE = '20130524/us-east-1/s3/aws4_request';
const SECRET = 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY';
const COMMON = { host: 'examplebucket.s3.amazonaws.com', 'x-amz-date': '20130524T000000Z' };

// The examples of Amazon's description. They prove that the store of these tests checks what real ones check.
const EXAMPLES: readonly (readonly [string, string, string, Record<string, string>, string, string])[] = [
  [
    'getting an object',
    'GET',
    '/test.txt',
    { range: 'bytes=0-9', 'x-amz-content-sha256': sha256('') },
    'host;range;x-amz-content-sha256;x-amz-date',
    'f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41',
  ],
  [
    'putting an object',
    'PUT',
    '/test%24file.text',
    {
      date: 'Fri, 24 May 2013 00:00:00 GMT',
      'x-amz-storage-class': 'REDUCED_REDUNDANCY',
      'x-amz-content-sha256': sha256('Welcome to Amazon S3.'),
    },
    'date;host;x-amz-content-sha256;x-amz-date;x-amz-storage-class',
    '98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd',
  ],
  [
    'listing objects',
    'GET',
    '/?max-keys=2&prefix=J',
    { 'x-amz-content-sha256': sha256('') },
    'host;x-amz-content-sha256;x-amz-date',
    '34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7',
  ],
];
for (const [name, method, url, headers, signed, signature] of EXAMPLES) {
  test(`the signature for ${name} is that of Amazon's example`, () => {
    const request = { method, url, headers: { ...COMMON, ...headers } };
    assert.equal(expectedSignature(request, SCOPE, signed, SECRET), signature);
  });
}
