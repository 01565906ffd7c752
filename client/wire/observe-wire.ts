/** Encodes and decodes the messages of the Observe RPC, which streams the holders of a lock or election. */
import { GrantObserveRequest, GrantObserveResponse } from '../../proto/gen/quorate/v1/coordination.ts';
import { MalformedMessage } from './byte-reader.ts';
import { decoded } from './generated-message.ts';

/** A current holder of the observed lock or election. */
export interface Holder {
  readonly attempt: string;
  readonly token: number;
  readonly value: Uint8Array;
}

export interface Observed {
  /** The cluster-wide counter of changes to locks and elections. A higher value means a newer state. */
  readonly change: number;
  readonly revision: number;
  /** The holders, ordered by fencing token. Excludes former holders whose `lockDelay` still blocks the waiters. */
  readonly holders: readonly Holder[];
}

export function observeMessage(name: Buffer): Uint8Array {
  return GrantObserveRequest.encode({ name, change: 0n }).finish();
}

export function readObserved(bytes: Uint8Array): Observed {
  return observedFrom(decoded(GrantObserveResponse, bytes));
}

export function observedFrom({ header, queue }: GrantObserveResponse): Observed {
  if (queue === undefined) throw new MalformedMessage('Observe response has no queue');
  const holders = queue.granted.filter(({ isBar }) => !isBar);
  return {
    change: Number(queue.change),
    revision: Number(header?.revision ?? 0n),
    holders: holders.map(({ attempt, token, value }) => ({
      attempt,
      token: Number(token),
      value: new Uint8Array(value),
    })),
  };
}
