// The table lists each call of the client, each command, each management call and each request between nodes. This
// file checks the table against the product. clients.system.test.ts and peers.sim.test.ts run the trials of its rows.
import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import type { Command } from 'commander';
import { buildProgram } from '../../src/cli/program.ts';
import { CairnClient } from '../../src/client/index.ts';
import { KeyvCairn } from '../../src/client/keyv.ts';
import * as management from '../../src/client/management/calls.ts';
import { cairnDriver } from '../../src/client/unstorage.ts';
import { wire } from '../../src/encoding/codec/client-protocol.ts';
import { peerWire } from '../../src/encoding/codec/peer-protocol.ts';
import { CLIENT_ROWS } from './client-rows.ts';
import { COMMAND_ROWS } from './command-rows.ts';
import { managementCall, MANAGEMENT_ROWS } from './management-rows.ts';
import { MIRROR_ROWS } from './mirror-rows.ts';
import { PEER_ROWS } from './peer-rows.ts';
import type { Rows } from './row.ts';

const TABLE: Rows<unknown> = { ...CLIENT_ROWS, ...COMMAND_ROWS, ...MANAGEMENT_ROWS, ...PEER_ROWS, ...MIRROR_ROWS };

function methodsOf(object: object | null): string[] {
  if (object === null || object === Object.prototype) return [];
  const own = Object.entries(Object.getOwnPropertyDescriptors(object))
    .filter(([name, { value }]) => typeof value === 'function' && name !== 'constructor')
    .map(([name]) => name);
  return [...own, ...methodsOf(Object.getPrototypeOf(object) as object | null)];
}

/** A command with subcommands only prints its help, or runs one of them. */
function leavesOf(command: Command): string[] {
  if (command.commands.length === 0) return [command.name()];
  return command.commands.flatMap(leavesOf).map((leaf) => `${command.name()} ${leaf}`);
}

async function commandNames(): Promise<string[]> {
  const terminal = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough(), environment: {} };
  // A program loads only the commands that its command line names.
  const names = (await buildProgram([], terminal)).commands.map((command) => command.name());
  return leavesOf(await buildProgram(names, terminal));
}

/** The fields of `Mirror`, apart from those that identify the mirror. */
function mirrorCallNames(): string[] {
  const caller = new Set(['token', 'prefixes', 'standby', 'historyId']);
  const fields = Object.entries(wire.Mirror.prototype).filter(([, value]) => typeof value !== 'function');
  return fields.map(([name]) => name).filter((name) => !caller.has(name));
}

async function productNames(): Promise<string[]> {
  // A client connects only at its first call.
  const driver = cairnDriver({ endpoints: ['cairn.invalid:1'], base: 'app' });
  await driver.dispose();
  const lists = {
    'client.': methodsOf(CairnClient.prototype),
    'keyv.': methodsOf(KeyvCairn.prototype),
    'unstorage.': methodsOf(driver),
    '': await commandNames(),
    'management.': Object.keys(management).filter((name) => name !== 'query'),
    'peer ': Object.entries(peerWire.Rpc).flatMap(([name, number]) => (Number(number) > 0 ? name : [])),
    'mirror.': mirrorCallNames(),
  };
  return Object.entries(lists).flatMap(([prefix, names]) => names.map((name) => prefix + name));
}

test('each call, command and request between nodes has a row, and each row names one of them', async () => {
  const listed = new Set(Object.keys(TABLE).map((name) => name.replace(/ \(.*\)$/, '')));
  const names = new Set(await productNames());
  const withoutRow = [...names].filter((name) => !listed.has(name));
  const unknown = [...listed].filter((name) => !names.has(name));
  assert.deepEqual({ withoutRow, unknown }, { withoutRow: [], unknown: [] });
});

test('each row that writes has a trial, or consists of rows that have one', () => {
  const isTried = (name: string): boolean => {
    const { trial, consistsOf = [] } = TABLE[name] ?? assert.fail(`the table has no row "${name}"`);
    return consistsOf.every(isTried) && (trial !== undefined || consistsOf.length > 0);
  };
  assert.deepEqual(
    Object.keys(TABLE).filter((name) => TABLE[name]!.kind !== 'read' && !isTried(name)),
    [],
  );
});

test('the management calls that are listed as reads use GET, or are known to store nothing', () => {
  const others = Object.entries(MANAGEMENT_ROWS)
    .map(([name, { kind }]) => ({ name: name.slice('management.'.length), kind }))
    .filter(({ name, kind }) => kind === 'read' && managementCall(name).method !== 'GET');
  assert.deepEqual(others.map(({ name }) => name).sort(), [
    'checkSchema',
    'compactTables',
    'logIn',
    'setTokenCookie',
    'verifyNode',
  ]);
});
