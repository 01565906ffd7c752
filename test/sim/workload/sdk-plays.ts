/** The actions of an SDK key-value client. */
import type { Call, Operation } from '../../checkers/operation.js';
import { markedEnd } from '../checks/write-marks.js';
import { transfer } from './bank-play.js';
import { chance, pick } from './draw.js';
import { append } from './list-play.js';
import type { SdkConsistency } from './sdk-caller.js';
import type { SdkPlayName } from './sdk-mix.js';
import { fresh, type Turn } from './turn.js';

export interface SdkTurn extends Turn {
  readonly hotKeys: number;
  readAs(call: Call, consistency: SdkConsistency): Promise<Operation | undefined>;
}

type SdkPlay = (turn: SdkTurn) => Promise<unknown>;

/** Returns a key that is never deleted, so that its version counts the puts that took effect. */
export function hotKey(place: number): string {
  return `h.${place}`;
}

/** Puts a hot key or, sometimes, one of the keys that `erase` deletes. */
const put: SdkPlay = (turn) => {
  const key = chance(turn.random, 75) ? hotKey(turn.random.below(turn.hotKeys)) : erasedKey(turn);
  return turn.ask({ kind: 'put', key, value: fresh(turn) });
};

const erase: SdkPlay = (turn) => {
  const key = erasedKey(turn);
  return turn.ask({ kind: 'deleteRange', key, rangeEnd: markedEnd(key, fresh(turn)) });
};

const read: SdkPlay = (turn) => {
  const { random } = turn;
  const consistency = pick(random, ['linearizable', 'session', 'session', 'session', 'serializable'] as const);
  const where = chance(random, 60) ? { key: hotKey(random.below(turn.hotKeys)) } : { key: 'g.', rangeEnd: 'i' };
  const is = consistency === 'linearizable' ? consistency : 'serializable';
  return turn.readAs({ kind: 'range', ...where, revision: 0, limit: 0, read: is }, consistency);
};

export const sdkPlays: Readonly<Record<SdkPlayName, SdkPlay>> = { put, read, erase, transfer, append };

function erasedKey({ random }: Turn): string {
  return `g.${random.below(3)}`;
}
