/**
 * A hold keeps the place of a canceled or released job, in its group and under the queue's limit, while its function
 * still runs (adr/0062). It has two keys:
 *
 *   active/CONSUMER/SLOT.TOKEN.held   the released job, or a stub of the canceled one. The state machine counts this key
 *   holds/CONSUMER/SLOT.TOKEN.held    a HoldRecord. Consumers watch these keys, because those under active/ change too often
 */
import { parseJsonObject, stringOrUndefined } from './fields.ts';
import { isGroupId } from './queue-groups.ts';
import type { StoredJob } from './queue.ts';

export const HOLD_MS_MAX = 30_000;
export const STUB_ERROR = 'the job was canceled';
const HELD_KEY = /\/\d+\.(\d+)\.held$/;

export interface HoldRecord {
  /** When the hold ends at the latest, in Unix milliseconds on the quorum clock. */
  readonly until: number;
  /** The group that advances when the hold ends. A released job stays the head of its group, so its hold has none. */
  readonly groupId: string | undefined;
}

/** Returns the key that holds the place of the attempt with `token` in the slot `activeKey`. */
export function heldKeyOf(activeKey: string, token: number): string {
  return `${activeKey}.${token}.held`;
}

/** Returns the token of the attempt whose place `key` holds, or undefined if `key` belongs to no hold. */
export function heldTokenOf(key: string): number | undefined {
  const token = HELD_KEY.exec(key)?.[1];
  return token === undefined ? undefined : Number(token);
}

export function stubIdOf(token: number): string {
  return `canceled-${token}`;
}

/** Returns the stub of a canceled job. It has its own ID and an error, so that no client finds or runs the job again. */
export function stubOf({ groupId }: StoredJob, token: number): StoredJob {
  return {
    id: stubIdOf(token),
    groupId,
    failures: 0,
    losses: 0,
    error: STUB_ERROR,
    payload: Buffer.alloc(0),
  };
}

/** Returns what has ended the attempt of the job at `key`, or undefined if `key` belongs to no hold. */
export function holdCauseOf(key: string, { error }: StoredJob): 'canceled' | 'released' | undefined {
  if (!HELD_KEY.test(key)) return undefined;
  return error === undefined ? 'released' : 'canceled';
}

export function encodeHold({ until, groupId }: HoldRecord): string {
  return JSON.stringify({ until, group: groupId });
}

/** A value that another program wrote becomes a hold that is over. */
export function decodeHold(text: string): HoldRecord {
  const { until, group } = parseJsonObject(text);
  const groupId = stringOrUndefined(group) ?? '';
  return { until: typeof until === 'number' ? until : 0, groupId: isGroupId(groupId) ? groupId : undefined };
}
