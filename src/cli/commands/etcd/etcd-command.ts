import { Option, type Command } from 'commander';
import type { EtcdStatusJson } from '../../../base/etcd-json.ts';
import * as calls from '../../../client/management/calls.ts';
import { addManagementOptions, callManagement, type ManagementOptions } from '../../connect/call-management.ts';
import { say, writeRows, type Terminal } from '../../terminal/output.ts';
import { defineEtcdImport } from './import/import-command.ts';

export function defineEtcd(etcd: Command, terminal: Terminal): void {
  etcd.addHelpText(
    'after',
    `
A node that runs with --etcd-port serves etcd's v3 API, once an administrator has enabled the keyspace.
The etcd key K is the Cairn key {etcd}K.

Enabling is safe to repeat, and cannot be undone. It fails with exit code 2 if the cluster has the key
state{etcd}, or keys that begin with {etcd} or leases{etcd}.

Examples:
  cairn etcd enable
  cairn etcd status
  cairn etcd status --json | jq -e .enabled`,
  );
  const define = (name: string, description: string, call: calls.Call<EtcdStatusJson>): Command =>
    addManagementOptions(etcd.command(name).description(description))
      .addOption(new Option('--json', 'the same as -o json').implies({ output: 'json' }))
      .action((options: ManagementOptions) => callAndPrint(terminal, options, call));
  define(
    'enable',
    'enable the etcd API for the cluster, and reserve the keys in which it stores its data; this cannot be undone',
    calls.enableEtcd,
  );
  define('status', 'show whether the etcd keyspace is enabled, with its revision, leader and endpoints', calls.getEtcd);
  defineEtcdImport(etcd, terminal);
}

async function callAndPrint(
  terminal: Terminal,
  options: ManagementOptions,
  call: calls.Call<EtcdStatusJson>,
): Promise<void> {
  const status = await callManagement(options, call);
  const state = status.enabled ? ['yes', status.revision, status.compactRevision] : ['no', '-', '-'];
  const endpoints = status.enabled ? status.endpoints.join(',') : '';
  const row = [...state, status.partition, status.leader ?? '-', endpoints || '-'].map(String);
  const header = ['ENABLED', 'REVISION', 'COMPACTED', 'PARTITION', 'LEADER', 'ENDPOINTS'];
  await writeRows(terminal, options.output, status, header, [row]);
  if (options.output !== 'table') return;
  if (!status.enabled) say(terminal, status.reason);
  else if (endpoints === '') {
    say(terminal, 'this node has no etcd port; to serve etcd clients, restart it with --etcd-port 2379');
  }
}
