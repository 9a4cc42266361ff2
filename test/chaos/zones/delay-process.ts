/**
 * Does what netem does: it reads IP packets from the TUN device on its standard input, and writes
 * each one back after the delay of its link. Its argument has the delays in milliseconds, such as
 * `[["10.78.1>10.78.2",15]]`. It ends with the sandbox.
 */
import { readSync, writeSync } from 'node:fs';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';

const DEVICE = 0;
const MAX_PACKET_BYTES = 65_535;
const IP_VERSION = 4;
/** Offsets in the IPv4 header. */
const SOURCE = 12;
const DESTINATION = 16;

interface Packet {
  readonly bytes: Uint8Array;
  readonly arrivedMs: number;
}

/** The packets on their way in one direction, in order. */
class Link {
  readonly #delayMs: number;
  readonly #packets: Packet[] = [];

  constructor(delayMs: number) {
    this.#delayMs = delayMs;
  }

  add(packet: Packet): void {
    if (this.#packets.push(packet) === 1) this.#deliver();
  }

  #deliver(): void {
    while (this.#packets.length > 0) {
      const waitMs = this.#packets[0]!.arrivedMs + this.#delayMs - nowMs();
      if (waitMs > 0) {
        setTimeout(() => this.#deliver(), waitMs);
        return;
      }
      writeSync(DEVICE, this.#packets.shift()!.bytes);
    }
  }
}

/** The same clock in both threads. */
function nowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

/**
 * One read returns one packet. An asynchronous read would wait for the scheduler twice for each, so
 * a busy machine would carry only some hundred packets a second.
 */
function readPackets(): never {
  const buffer = new Uint8Array(MAX_PACKET_BYTES);
  for (;;) {
    const length = readSync(DEVICE, buffer);
    // The kernel also sends IPv6 router solicitations into a new device.
    if (buffer[0]! >> 4 !== IP_VERSION) continue;
    parentPort!.postMessage({ bytes: buffer.slice(0, length), arrivedMs: nowMs() } satisfies Packet);
  }
}

function delayPackets(): void {
  const delays = JSON.parse(process.argv[2]!) as [string, number][];
  const links = new Map(delays.map(([name, delayMs]) => [name, new Link(delayMs)]));
  const subnetAt = ({ bytes }: Packet, at: number): string => `${bytes[at]}.${bytes[at + 1]}.${bytes[at + 2]}`;
  new Worker(new URL(import.meta.url))
    .on('message', (packet: Packet) => {
      links.get(`${subnetAt(packet, SOURCE)}>${subnetAt(packet, DESTINATION)}`)?.add(packet);
    })
    .on('online', () => process.stdout.write('ready\n'));
}

if (isMainThread) delayPackets();
else readPackets();
