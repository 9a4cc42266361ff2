import type { PeerFrameFields } from '../../encoding/codec/peer-protocol.js';

/** The major protocol version of release 0.1.0. Its entries use data format 1, so its nodes are always rejected. */
export const FORMAT_1_MAJOR = 1;

/** Both ends log this, so it names neither as "this node". */
export function format1Problem(who: string): string {
  return (
    `${who} runs release 0.1.0 with data format 1, which can't work beside later releases. ` +
    'Stop all nodes of that release, and start them with the new one: each upgrades its data (docs/operate/upgrade.md)'
  );
}

/** Whether a node of release 0.1.0 sent this refusal. Such a node sends no hello, so only the text identifies it. */
export function isRefusalOfFormat1({ code, text }: NonNullable<PeerFrameFields['refusal']>): boolean {
  return code === 'version' && text?.startsWith(`expected peer protocol ${FORMAT_1_MAJOR}.x,`) === true;
}
