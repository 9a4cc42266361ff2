import type { PeerFrameFields } from '../../encoding/codec/peer-protocol.js';

/**
 * Nodes with data format 1 speak this major version. Their entries have other bytes, so the two
 * kinds never talk.
 */
export const FORMAT_1_MAJOR = 1;

/** Both ends log this, so it names neither as "this node". */
export function format1Problem(who: string): string {
  return (
    `${who} runs release 0.1.0 with data format 1, which can't work beside later releases. ` +
    'Stop all nodes of that release, and start them with the new one: each upgrades its data (docs/operate/upgrade.md)'
  );
}

/**
 * Whether a node of format 1 has sent this. It refuses a hello before it sends its own, so only the
 * text tells.
 */
export function isRefusalOfFormat1({ code, text }: NonNullable<PeerFrameFields['refusal']>): boolean {
  return code === 'version' && text?.startsWith(`expected peer protocol ${FORMAT_1_MAJOR}.x,`) === true;
}
