/** Converts state hash check messages to and from protobuf. */
import * as wire from '../../../proto/gen/quorate/internal/peer.ts';
import { safeInteger } from '../../lib/integers.ts';
import { stateHashFrom, stateHashMessage } from '../../storage/codec/codec.ts';
import type { StateCheck } from '../ports.ts';

const PURPOSES: Readonly<Record<StateCheck['purpose'], wire.StateCheckPurpose>> = {
  ask: wire.StateCheckPurpose.ASK,
  answer: wire.StateCheckPurpose.ANSWER,
  refute: wire.StateCheckPurpose.REFUTE,
};

export function stateCheckToWire({ purpose, index, sum }: StateCheck): wire.StateCheck {
  return { purpose: PURPOSES[purpose], index: BigInt(index), sum: stateHashMessage(sum) };
}

/** Returns undefined for a message from a newer release that has an unknown purpose or hash format. */
export function stateCheckFromWire({ purpose: code, index, sum }: wire.StateCheck): StateCheck | undefined {
  const purposes = Object.keys(PURPOSES) as StateCheck['purpose'][];
  const purpose = purposes.find((word) => PURPOSES[word] === code);
  if (purpose === undefined || sum === undefined) return undefined;
  return { kind: 'stateCheck', purpose, index: safeInteger(index), sum: stateHashFrom(sum) };
}
