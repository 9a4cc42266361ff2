import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { makeDirectoryDurablySync } from '../../../../ports/file-io.ts';
import { DataDirectoryLock } from '../../../../platform/disk/data-directory-lock.ts';
import { NodeSyncDisk } from '../../../../platform/disk/node-disk.ts';
import { UsageError } from '../../../exit-code.ts';
import { addEtcdPorts, checkPorts, choosePorts, claimPort, PORT_NAMES, USUAL_CLAIM, type Ports } from './addresses.ts';
import { checkNodesFor } from './zones.ts';

const PLAN_FILE = 'playground.json';

export interface HomeOptions {
  /** Null: a temporary directory. */
  readonly directory: string | null;
  /** Do not remove a temporary directory. */
  readonly keep: boolean;
  /** Undefined: as many as the directory has, or `defaultNodes` for a new one. */
  readonly nodes: number | undefined;
  readonly defaultNodes: number;
  /** `choosePorts` begins here. A directory of an earlier run keeps its ports. */
  readonly firstPort: number | undefined;
  /** Applies only to a new directory. The directory of an earlier run keeps its setting. */
  readonly secure?: boolean;
  /** Gives the nodes etcd ports. The directory keeps them for later runs. */
  readonly etcd?: boolean;
  /** Undefined: those that the directory has, or none for a new one. */
  readonly zones?: readonly string[] | undefined;
}

/** Where a playground lives: below one directory, a folder and a log file for each node. */
export interface Home {
  readonly directory: string;
  readonly ports: readonly Ports[];
  /** The nodes get these zones in turn. It is empty for nodes without zones. */
  readonly zones: readonly string[];
  readonly staysBehind: boolean;
  /** The nodes have TLS and authentication. */
  readonly isSecure: boolean;
  dataDirectory(nodeId: string): string;
  logFile(nodeId: string): string;
  /** Removes a directory that is not to be kept. Returns why that was not possible, or null. */
  remove(): string | null;
  /** Works like `remove` while the process exits, without the check for running nodes. */
  removeAtOnce(): void;
}

/**
 * The members of a cluster, their peer ports included, are part of its identity. So a directory
 * remembers its ports, and a later run in it has the same ones.
 */
export async function openHome(options: HomeOptions): Promise<Home> {
  const given = options.directory === null ? null : path.resolve(options.directory);
  const plan = given === null ? null : readPlan(given);
  const known = plan?.nodes ?? null;
  const isSecure = plan === null ? options.secure === true : plan.secure === true;
  if (options.secure === true && !isSecure) {
    throw new UsageError(
      `--secure: ${given} has a playground without TLS; leave --secure out, or use another directory`,
    );
  }
  const zones = (plan === null ? options.zones : plan.zones) ?? [];
  if (known !== null) {
    refuseOther('--zones', options.zones?.join(), zones.join() || 'no zones', given!);
    refuseOther('--nodes', options.nodes, known.length, given!);
    if (options.firstPort !== 0) refuseOther('--port', options.firstPort, known[0]!.http, given!);
    await checkPorts(known);
  }
  const nodes = known?.length ?? options.nodes ?? options.defaultNodes;
  checkNodesFor(zones, nodes);
  const firstPort = options.firstPort ?? (known !== null || (await claimPort(USUAL_CLAIM)) ? undefined : 0);
  let ports = known ?? (await choosePorts(nodes, firstPort));
  if (options.etcd === true && ports[0]!.etcd === undefined) ports = await addEtcdPorts(ports, firstPort);
  const directory = given ?? mkdtempSync(path.join(tmpdir(), 'cairn-playground-'));
  const staysBehind = given !== null || options.keep;
  if (ports !== known) {
    try {
      makeDirectoryDurablySync(new NodeSyncDisk(), directory);
      writeFileSync(
        path.join(directory, PLAN_FILE),
        `${JSON.stringify({ nodes: ports, ...(isSecure && { secure: true }), ...(zones.length > 0 && { zones }) })}\n`,
      );
    } catch (error) {
      throw new UsageError(`${directory} can't be used: ${(error as Error).message}`);
    }
  }
  const dataDirectory = (nodeId: string): string => path.join(directory, nodeId);
  const removeAtOnce = (): void => {
    if (!staysBehind) rmSync(directory, { recursive: true, force: true });
  };
  return {
    directory,
    ports,
    zones,
    staysBehind,
    isSecure,
    dataDirectory,
    logFile: (nodeId) => path.join(directory, `${nodeId}.log`),
    remove() {
      if (staysBehind) return null;
      for (const [i] of ports.entries()) {
        const data = dataDirectory(`n${i + 1}`);
        if (existsSync(data) && isInUse(data))
          return `${data} is in use by a node that was started outside the playground`;
      }
      removeAtOnce();
      return null;
    },
    removeAtOnce,
  };
}

function isInUse(data: string): boolean {
  try {
    DataDirectoryLock.acquire(data).release();
    return false;
  } catch {
    return true;
  }
}

function refuseOther<T extends number | string>(
  flag: string,
  wanted: T | undefined,
  known: T,
  directory: string,
): void {
  if (wanted === undefined || wanted === known) return;
  throw new UsageError(
    `${flag} ${wanted}: ${directory} has a playground with ${known}; leave ${flag} out, or use another directory`,
  );
}

interface Plan {
  readonly nodes: Ports[];
  readonly secure?: true;
  readonly zones?: readonly string[];
}

/** Null when no playground was here before. */
function readPlan(directory: string): Plan | null {
  const file = path.join(directory, PLAN_FILE);
  if (!existsSync(file)) return null;
  try {
    const plan = JSON.parse(readFileSync(file, 'utf8')) as Plan;
    const { nodes, zones = [] } = plan;
    const isWhole = (ports: Ports): boolean => PORT_NAMES.every((name) => Number.isInteger(ports[name]));
    if (!Array.isArray(nodes) || nodes.length === 0 || !nodes.every(isWhole))
      throw new Error('its list of node ports is missing or invalid');
    if (!Array.isArray(zones) || !zones.every((zone) => typeof zone === 'string'))
      throw new Error('its list of zones is invalid');
    return plan;
  } catch (error) {
    throw new UsageError(`${file} is not from a playground: ${(error as Error).message}`);
  }
}
