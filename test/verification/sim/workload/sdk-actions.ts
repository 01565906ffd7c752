/** The actions of an SDK key-value client. */
import type { Call, Operation } from '../../checkers/operation.ts';
import { markedEnd } from '../checks/write-marks.ts';
import { transfer } from './bank-action.ts';
import { chance, pick } from './draw.ts';
import { append } from './list-action.ts';
import type { SdkConsistency } from './sdk-caller.ts';
import type { SdkActionName } from './sdk-mix.ts';
import { fresh, type ActionContext } from './action-context.ts';

export interface SdkContext extends ActionContext {
  readonly hotKeys: number;
  readAs(call: Call, consistency: SdkConsistency): Promise<Operation | undefined>;
}

type SdkAction = (context: SdkContext) => Promise<unknown>;

/** Returns a key that is never deleted, so that its version counts the puts that took effect. */
export function hotKey(place: number): string {
  return `h.${place}`;
}

/** Puts a hot key or, sometimes, one of the keys that `erase` deletes. */
const put: SdkAction = (context) => {
  const key = chance(context.random, 75) ? hotKey(context.random.below(context.hotKeys)) : erasedKey(context);
  return context.send({ kind: 'put', key, value: fresh(context) });
};

const erase: SdkAction = (context) => {
  const key = erasedKey(context);
  return context.send({ kind: 'deleteRange', key, rangeEnd: markedEnd(key, fresh(context)) });
};

const read: SdkAction = (context) => {
  const { random } = context;
  const consistency = pick(random, ['linearizable', 'session', 'session', 'session', 'serializable'] as const);
  const where = chance(random, 60) ? { key: hotKey(random.below(context.hotKeys)) } : { key: 'g.', rangeEnd: 'i' };
  const is = consistency === 'linearizable' ? consistency : 'serializable';
  return context.readAs({ kind: 'range', ...where, revision: 0, limit: 0, read: is }, consistency);
};

export const sdkActions: Readonly<Record<SdkActionName, SdkAction>> = { put, read, erase, transfer, append };

function erasedKey({ random }: ActionContext): string {
  return `g.${random.below(3)}`;
}
