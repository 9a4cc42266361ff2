import type { Command } from 'commander';
import { setTimeout as after } from 'node:timers/promises';
import type { ClusterStatus, MemberEntry, MembersStatus } from '../../../base/cluster-json.ts';
import type { NodeChange } from '../../../client/management/bodies.ts';
import * as calls from '../../../client/management/calls.ts';
import { redundancyWithout } from '../../../client/management/redundancy.ts';
import {
  addManagementOptions,
  callManagement,
  fetchCluster,
  requireAdmin,
  type ManagementOptions,
} from '../../connect/call-management.ts';
import { NotServingError, UsageError } from '../../exit-code.ts';
import { wholeValue } from '../../input/numbers.ts';
import { say, warn, writeRows, type Terminal } from '../../terminal/output.ts';
import { confirm } from '../../terminal/questions.ts';
import { defineVerify } from './cluster/verify.ts';

type Options = ManagementOptions & { readonly wait?: boolean; readonly yes?: true };

const POLL_MS = 500;
const YES_HELP = 'do not ask at a terminal, even if the data is left with too few copies';

export function defineNode(node: Command, terminal: Terminal): void {
  node.addHelpText(
    'after',
    `
To add a node, start it with --join and the peer address of any node of the cluster. The cluster
then moves a share of the data to it.

Examples:
  cairn serve --node-id n4 --host 10.0.0.4 --join 10.0.0.1:9091
  cairn node list
  cairn node weight n4 2              twice the data of a node of weight 1
  cairn node drain n2                 moves its data to other nodes; undrain reverses this
  cairn node remove n2                the same, then removes n2; also for a node that is lost
  cairn node verify n2                checks all tables of n2 for damage
  cairn node lead n2 0                node n2 leads partition 0, and keeps it for 10 minutes`,
  );
  const add = (name: string, description: string): Command =>
    addManagementOptions(node.command(name).description(description)).setOptionValue('mayOmitToken', true);
  add('list', 'show nodes, their states, weights and zones').action(async (options: Options) => {
    const { members } = await fetchCluster(options);
    if (members === null)
      throw new NotServingError(
        'the cluster is still forming: its initial nodes have not all reached each other yet; ' +
          'check that all of them are running',
      );
    await show(terminal, options, members.nodes);
  });
  add('weight', 'change how much of the data a node holds')
    .argument('<node>')
    .argument(
      '<weight>',
      'from 1 to 100; a node of weight 2 gets twice as much data as a node of weight 1',
      wholeValue(1, 100),
    )
    .action((id: string, weight: number, options: Options) => change(terminal, options, { id, weight }));
  add('drain <node>', 'move all data to other nodes; the node stays a member')
    .option('-y, --yes', YES_HELP)
    .action(async (id: string, options: Options) => {
      const status = await requireAdmin(fetchCluster(options), 'draining a node');
      await confirmCopies(terminal, options, status, 'Drain', [id]);
      await change(terminal, options, { id, state: 'draining' });
    });
  add('undrain <node>', 'let a drained node hold data again, or cancel a removal').action(
    (id: string, options: Options) => change(terminal, options, { id, state: 'active' }),
  );
  add('remove <node...>', 'move all data to other nodes, then remove the nodes from the cluster')
    .option('--no-wait', 'do not wait for the data to move; the move continues in the background')
    .option('-y, --yes', YES_HELP)
    .action((ids: string[], options: Options) => remove(terminal, options, ids));
  add('lead <node> <partition>', 'make a node the leader of a partition; it must have a voting replica').action(
    (id: string, partition: string, options: Options) => lead(terminal, options, id, partition),
  );
  defineVerify(add('verify', 'check all tables for damage'), terminal);
}

async function change(terminal: Terminal, options: Options, fields: NodeChange): Promise<void> {
  const { nodes } = await callManagement(options, calls.changeNode(fields));
  await show(terminal, options, nodes);
}

async function lead(terminal: Terminal, options: Options, node: string, partition: string): Promise<void> {
  const answer = await callManagement(options, calls.setLeader(partition, node));
  await writeRows(
    terminal,
    options.output,
    answer,
    ['PARTITION', 'LEADER'],
    [[String(answer.partition), answer.leader]],
  );
}

async function remove(terminal: Terminal, options: Options, given: readonly string[]): Promise<void> {
  const status = await requireAdmin(fetchCluster(options), 'removing a node');
  const { nodeId, members } = status;
  let nodes: readonly MemberEntry[] = members?.nodes ?? [];
  const isMember = (id: string): boolean => nodes.some((node) => node.id === id);
  // A misspelled name comes first, so that it fails before any node begins to leave.
  const ids = [...new Set([...given.filter((id) => !isMember(id)), ...given])];
  if (ids.length > 1 && ids.includes(nodeId)) {
    throw new UsageError(
      `this command is connected to ${nodeId}, which is among the nodes to remove; ` +
        'pass --management with a node that stays',
    );
  }
  await confirmCopies(terminal, options, status, 'Remove', ids);
  for (const id of ids) ({ nodes } = await callManagement(options, calls.removeNode(id)));
  if (options.wait !== false) {
    say(terminal, `moving the data of ${ids.join(', ')} to other nodes; Ctrl-C does not stop this`);
    let said = '';
    const leavingEpochs = new Map<string, number>();
    while (ids.some(isMember)) {
      await after(POLL_MS);
      try {
        const current = await fetchCluster(options);
        nodes = current.members!.nodes;
        throwIfCancelled(current.members!, ids, leavingEpochs);
        const awaited = awaitedByRemoval(current, ids.filter(isMember));
        if (awaited !== said && ids.some(isMember)) say(terminal, `waiting for ${awaited}`);
        said = awaited;
      } catch (error) {
        if (!(error instanceof NotServingError) || !ids.includes(nodeId)) throw error;
        // A node ends its process when it has left. So if the leaving node stops responding, it has left.
        nodes = nodes.filter((node) => node.id !== nodeId);
      }
    }
    for (const id of ids) say(terminal, `${id} has left the cluster`);
  }
  await show(terminal, options, nodes);
}

/** A response may have an outdated map. So only a map counts that is newer than a map in which the node was leaving. */
export function throwIfCancelled(
  { nodes, epoch }: MembersStatus,
  ids: readonly string[],
  leavingEpochs: Map<string, number>,
): void {
  for (const { id, state } of nodes.filter((node) => ids.includes(node.id))) {
    if (state === 'leaving') leavingEpochs.set(id, epoch);
    else if (epoch > (leavingEpochs.get(id) ?? Infinity))
      throw new Error(`the removal of ${id} was cancelled: the node is ${state}`);
  }
}

/** Says how many copies remain without these nodes. If the change costs a copy, a user at a terminal must agree. */
export async function confirmCopies(
  terminal: Terminal,
  options: Options,
  status: ClusterStatus,
  verb: string,
  ids: readonly string[],
): Promise<void> {
  // A new cluster serves shortly before it has its first map, in which all founders are active.
  const founders = status.nodes.map(({ id }) => ({ id, state: 'active' as const }));
  const nodes: readonly Pick<MemberEntry, 'id' | 'state'>[] = status.members?.nodes ?? founders;
  const redundancy = status.members?.redundancy;
  const active = nodes.filter(({ state }) => state === 'active').map(({ id }) => id);
  const staying = active.filter((id) => !ids.includes(id));
  // The cluster rejects an unknown name and its last active node, with a better message.
  if (ids.some((id) => !nodes.some((node) => node.id === id)) || (active.length === 1 && staying.length === 0)) return;
  const factor = redundancy?.replicationFactor ?? Math.max(1, ...status.partitions.map(({ voters }) => voters.length));
  const down = status.nodes.filter(({ state }) => state === 'not_reached').map(({ id }) => id);
  const running = nodes.filter(({ id }) => !down.includes(id));
  const { isReduced, text } = redundancyWithout(ids, running, factor);
  (isReduced ? warn : say)(terminal, text);
  for (const id of down) if (staying.includes(id)) warn(terminal, `${id} is already unreachable`);
  if (down.length > 0 && status.partitions.some(({ leader }) => leader === null))
    warn(terminal, `some data has no leader, and this change needs a majority; start ${down.join(' or ')} first`);
  const isAtTerminal = [terminal.stdin, terminal.stdout, terminal.stderr].every(({ isTTY }) => isTTY === true);
  if (isReduced && staying.length < active.length && isAtTerminal)
    await confirm(terminal, options, `${verb} ${ids.join(', ')}?`);
}

/** Completes the sentence "waiting for". Obstacles that need an operator come first. */
export function awaitedByRemoval(
  { nodes, partitions, members, splits }: ClusterStatus,
  ids: readonly string[],
): string {
  const names = (some: readonly { id: string }[]): string => some.map(({ id }) => id).join(', ');
  const down = nodes.filter(({ state }) => state === 'not_reached');
  const unreachable = down.length === 0 ? '' : ` (unreachable: ${names(down)})`;
  if (partitions.some(({ leader }) => leader === null))
    return `each partition to have a leader, which needs a majority of its replicas${unreachable}`;
  const kept = members!.nodes.filter(({ id, state }) => ids.includes(id) && state !== 'leaving');
  if (kept.length > 0) return `${names(kept)} to be marked as leaving; after an undrain, end this command`;
  const targets = members!.nodes.filter(({ toCome }) => toCome > 0);
  for (const { id, state, slow } of nodes.filter((node) => targets.some((target) => target.id === node.id))) {
    if (state === 'not_reached') return `${id}, which must receive data but is unreachable: start or remove ${id}`;
    if (slow?.cause === 'disk_full' && !slow.isRecovering) return `free disk space on ${id}, which must receive data`;
  }
  if (splits?.split && splits.split.stage !== 'waiting') return 'a split to finish; `cairn cluster status` shows it';
  if (targets.length > 0) return `the data to be copied to ${names(targets)}${unreachable}`;
  if (members!.moving > 0) return `the other replicas to take over${unreachable}`;
  if (ids.every((id) => down.some((node) => node.id === id))) return 'the other nodes to confirm the removal';
  return `${ids.join(', ')} to finish the last requests, after any --shutdown-notice${unreachable}`;
}

async function show(terminal: Terminal, { output }: Options, nodes: readonly MemberEntry[]): Promise<void> {
  const hasZones = nodes.some(({ zone }) => zone !== undefined);
  // The zone comes last, so that the other columns keep their positions for scripts.
  const rows = nodes.map(({ id, state, weight, address, zone = '-' }) => [
    ...[id, state, String(weight), address],
    ...(hasZones ? [zone] : []),
  ]);
  await writeRows(terminal, output, nodes, ['NODE', 'STATE', 'WEIGHT', 'ADDRESS', ...(hasZones ? ['ZONE'] : [])], rows);
}
