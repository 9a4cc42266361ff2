// Raft is safe only if one process at a time acts as a member, and if that process has all of the member's votes and
// entries. A copy of a data directory breaks both conditions, yet looks like a member that has changed its address.
//
// So each node remembers the *incumbent* of every member: the process that it last accepted. When another process
// claims to be the member, the node first asks who responds at the incumbent's address (rule copies-never-mix):
// - If the new process responds, it is the member. No crash, lost file or restore can therefore lock a member out.
// - If a different process of the same directory responds, the new process is a copy.
// - Otherwise the member may have moved. Its directory must contain all that the incumbent is known to have written.

import type { Disk } from '../../../../ports/disk.ts';
import type { Network } from '../../../../ports/network.ts';
import {
  isSameAddress,
  isSameProcess,
  OWN_IDENTITY,
  type PeerAddress,
  type PeerIdentity,
  type PeerSelf,
} from '../../../peers/handshake.ts';
import { probe } from '../../../peers/hello-exchange.ts';
import type { ProcessGuard } from '../../../peers/host.ts';
import { currentRun, lacksRun, type Lineage } from '../../../peers/lineage.ts';
import type { Refusal } from '../../../peers/refusal.ts';
import type { Log } from '../../../../storage/log/log.ts';
import type { ClusterContext } from '../../context.ts';
import { addressText, type Member } from '../members.ts';
import type { NodeIdentity } from '../node-identity.ts';
import { addressesForHello, detectRelocation, includesAddress, learnFormerAddresses } from './relocation.ts';
import { RunsFile, type Incumbent, type Location, type RunsState } from './runs-file.ts';

const MAX_RUNS = 64;
const MAX_COPIES = 16;
/** The log positions of connected peers are stored at most this often. */
const SAVE_INTERVAL_MS = 60_000;
const REMEDY =
  'To run a separate cluster, start a majority of the copies with only their own addresses in --discover. ' +
  'To move a node, stop it before you copy its directory. To replace a node, remove it and let an empty directory join';

export interface CopyGuardOptions extends Pick<ClusterContext, 'clock' | 'random' | 'logger'> {
  readonly identity: NodeIdentity;
  readonly dataDir: string;
  readonly disk: Disk;
  readonly network: Network;
  readonly location: Location;
  readonly self: () => PeerSelf;
  readonly onFatal: (error: Error) => void;
  /** The current members. */
  readonly addresses: () => ReadonlyMap<string, PeerAddress>;
}

export class CopyGuard implements ProcessGuard {
  readonly #options: CopyGuardOptions;
  readonly #file: RunsFile;
  readonly #state: RunsState;
  /** The hellos of the processes that were reached at their own address. */
  readonly #reached = new WeakSet<PeerIdentity>();
  /** Null until this run is durable. Peers must not learn of a run that the next start could lack. */
  #log: Pick<Log, 'durablePosition'> | null = null;
  #savedMs = 0;

  constructor(options: CopyGuardOptions) {
    const { disk, dataDir, logger, identity } = options;
    this.#options = options;
    this.#file = new RunsFile(disk, dataDir, logger, identity.formerAddresses ?? []);
    this.#state = this.#file.state;
  }

  /** Begins a run. Must be called before the peer port opens, or the node could mistake itself for its original. */
  async start(log: Pick<Log, 'recoveredPosition' | 'durablePosition'>, members?: readonly Member[]): Promise<void> {
    const { identity, location, clock, random, logger, self } = this.#options;
    const { nodeId, contacts = [] } = identity;
    const state = this.#state;
    const findsOriginal = async (address: PeerAddress): Promise<boolean> =>
      (await probe(this.#options, self(), nodeId, address)) === OWN_IDENTITY;
    await detectRelocation(state, { nodeId, location, members: members ?? contacts, contacts, findsOriginal, logger });
    if (state.isCopy) {
      const problem = `this data directory is a copy: node "${nodeId}" was still running at its previous address`;
      logger.warn({}, `${problem}, so this node never connects to the original cluster. ${REMEDY}`);
    }
    // A number above those of all forgotten runs tells the peers that their absence proves nothing.
    const number = this.#file.wasDamaged ? Math.floor(clock.wallMs()) : (state.runs.at(-1)?.number ?? 0) + 1;
    const id = 1 + (random.uint32() % 2 ** 20) * 2 ** 32 + random.uint32();
    state.runs = [...state.runs, { number, id, logStart: log.recoveredPosition }].slice(-MAX_RUNS);
    if (await this.#file.save()) this.#log = log;
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  get lineage(): Lineage | undefined {
    if (this.#log === null) return undefined;
    const { runs, incumbents } = this.#state;
    const accepted = incumbents.flatMap(({ incarnation, run }) => (run ? [{ ...run, incarnation }] : []));
    return { runs, accepted, formerAddresses: addressesForHello(this.#state) };
  }

  get logPosition(): number {
    return this.#log?.durablePosition() ?? 0;
  }

  get formerAddresses(): readonly Member[] {
    return this.#state.formerAddresses;
  }

  mayCall(nodeId: string, { host, port }: PeerAddress): boolean {
    const member = { nodeId, host, port };
    if (!includesAddress(this.#state.formerAddresses, member)) return true;
    return !this.#state.isCopy && includesAddress(this.#options.location.seeds, member);
  }

  /** Whether clients may be sent to this address from the cluster map. In a copy, it can still be the original's. */
  isCurrentAddress(member: Member): boolean {
    const self = this.#options.self();
    const current = member.nodeId === self.nodeId ? self.address : this.#incumbentNamed(member.nodeId);
    return current === undefined ? !includesAddress(this.formerAddresses, member) : isSameAddress(current, member);
  }

  verify(peer: PeerIdentity, dialed: PeerAddress | undefined, done: (verdict: Refusal | null) => void): void {
    if (dialed !== undefined && isSameAddress(dialed, peer.address)) this.#reached.add(peer);
    if (isIncumbent(peer, this.#incumbentOf(peer))) {
      done(null);
      return;
    }
    const problem = `the data directory of node "${peer.nodeId}" at ${addressText(peer.address)} is a copy`;
    this.#copyReason(peer, dialed)
      .then((reason) => done(reason === null ? null : { code: 'copy', text: `${problem}: ${reason}. ${REMEDY}` }))
      .catch(this.#options.onFatal);
  }

  linked(peer: PeerIdentity): void {
    const { nodeId, incarnation, address, lineage } = peer;
    const state = this.#state;
    const isAtAddress = this.#reached.has(peer);
    const incumbent = this.#incumbentOf(peer);
    if (isIncumbent(peer, incumbent)) {
      incumbent!.isAtAddress ||= isAtAddress;
    } else {
      const members = this.#options.addresses();
      const member = { nodeId, ...address };
      state.incumbents = [
        ...state.incumbents.filter((other) => other.nodeId !== nodeId && members.has(other.nodeId)),
        { ...member, incarnation, run: currentRun(lineage), isAtAddress, logPosition: 0, copies: [] },
      ];
      state.formerAddresses = state.formerAddresses.filter((former) => !includesAddress([member], former));
    }
    learnFormerAddresses(state, this.#options.identity.nodeId, lineage?.formerAddresses ?? []);
    state.location = this.#options.location;
    if (peer.purpose === 'raft') this.save();
  }

  reported(peer: PeerIdentity, logPosition: number): void {
    const incumbent = this.#incumbentOf(peer);
    if (incumbent === undefined || !isIncumbent(peer, incumbent) || logPosition <= incumbent.logPosition) return;
    incumbent.logPosition = logPosition;
    if (this.#options.clock.monotonicMs() - this.#savedMs < SAVE_INTERVAL_MS) return;
    this.save();
    for (const each of this.#state.incumbents) this.#confirmAddress(each).catch(this.#options.onFatal);
  }

  /** Stores the incumbents in the background. After a crash, older knowledge only makes this node more tolerant. */
  save(): void {
    this.#savedMs = this.#options.clock.monotonicMs();
    this.#file.save().catch(this.#options.onFatal);
  }

  /** The name of a restarted pod resolves only after a while. */
  async #confirmAddress(incumbent: Incumbent): Promise<void> {
    const resident = incumbent.isAtAddress ? null : await this.#processAt(incumbent, incumbent);
    if (resident !== null && isIncumbent(resident, incumbent)) incumbent.isAtAddress = true;
  }

  /** Returns why the peer is a copy, or null if it is the member. */
  async #copyReason(peer: PeerIdentity, dialed: PeerAddress | undefined): Promise<string | null> {
    const address = this.#incumbentOf(peer) ?? this.#options.addresses().get(peer.nodeId);
    const wasDialed = address !== undefined && dialed !== undefined && isSameAddress(address, dialed);
    // Both kinds of probe run at the same time, so that they end before the peer stops waiting for a hello.
    const company = wasDialed ? null : this.#companyReason(peer);
    const resident = wasDialed ? peer : await this.#processAt(peer, address);
    if (resident === null) return (await company) ?? staleReason(peer, this.#incumbentOf(peer));

    const incumbent = this.#incumbentOf(peer);
    if (isSameProcess(resident, peer)) {
      this.#reached.add(peer);
      // An incumbent that has worked, but never responded at this address, may have run on another machine.
      const wasElsewhere = incumbent !== undefined && !incumbent.isAtAddress && incumbent.logPosition > 0;
      return wasElsewhere && lacksRun(peer.lineage, incumbent.run) ? staleReason(peer, incumbent) : null;
    }
    if (incumbent !== undefined && isIncumbent(resident, incumbent)) this.#rememberCopy(peer, incumbent);
    return `the original is running at ${addressText(resident.address)}`;
  }

  /** An exact copy of a stopped member passes as that member, unless it has already worked with other copies. */
  async #companyReason({ lineage }: PeerIdentity): Promise<string | null> {
    const self = this.#options.self();
    const reasons = (lineage?.accepted ?? []).map(async (run) => {
      const incumbent = this.#state.incumbents.find(({ incarnation }) => incarnation === run.incarnation);
      const isDisputed = incumbent !== undefined && incumbent.run?.id !== run.id;
      const other = isDisputed ? await this.#processAt(incumbent, incumbent) : null;
      const member = run.incarnation === self.incarnation ? self : other;
      return member && lacksRun(member.lineage, run) ? `it has run together with a copy of "${member.nodeId}"` : null;
    });
    return (await Promise.all(reasons)).find((reason) => reason !== null) ?? null;
  }

  /** A copy of an idle member lacks no write, and would otherwise take over when the member restarts. */
  #rememberCopy({ lineage }: PeerIdentity, incumbent: Incumbent): void {
    const run = currentRun(lineage);
    // A delayed hello from an earlier run of the member itself lacks the incumbent's run.
    if (run === undefined || lacksRun(lineage, incumbent.run) || incumbent.copies.includes(run.id)) return;
    incumbent.copies = [...incumbent.copies, run.id].slice(-MAX_COPIES);
    this.save();
  }

  /** Returns the process of this data directory that responds at the address, or null. */
  async #processAt(
    { nodeId, incarnation }: Pick<PeerIdentity, 'nodeId' | 'incarnation'>,
    address: PeerAddress | undefined,
  ): Promise<PeerIdentity | null> {
    if (address === undefined || !this.mayCall(nodeId, address)) return null;
    const hello = await probe(this.#options, this.#options.self(), nodeId, address);
    return typeof hello !== 'string' && hello.incarnation === incarnation ? hello : null;
  }

  #incumbentNamed(nodeId: string): Incumbent | undefined {
    return this.#state.incumbents.find((incumbent) => incumbent.nodeId === nodeId);
  }

  #incumbentOf({ nodeId, incarnation }: PeerIdentity): Incumbent | undefined {
    const incumbent = this.#incumbentNamed(nodeId);
    return incumbent?.incarnation === incarnation ? incumbent : undefined;
  }
}

function isIncumbent({ lineage, address }: PeerIdentity, incumbent: Incumbent | undefined): boolean {
  return incumbent !== undefined && incumbent.run?.id === currentRun(lineage)?.id && isSameAddress(incumbent, address);
}

/** Returns why the peer's directory does not continue where the incumbent has ended, or null. */
function staleReason({ lineage }: PeerIdentity, incumbent: Incumbent | undefined): string | null {
  if (lineage === undefined || incumbent === undefined) return null;
  const { run, copies, logPosition } = incumbent;
  const member = `the member at ${addressText(incumbent)}`;
  if (lineage.runs.some(({ id }) => copies.includes(id))) return `it has run at the same time as ${member}`;
  if (lacksRun(lineage, run)) return `${member} has started from another directory since the copy was taken`;
  const next = run && lineage.runs.find(({ number }) => number === run.number + 1);
  return next !== undefined && next.logStart < logPosition ? `it lacks the latest writes of ${member}` : null;
}
