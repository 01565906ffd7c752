import { CoordinationDefinition } from '@quorate/proto/quorate/v1/coordination.js';
import type { AdminRpc } from '../../admin/rpc.js';
import type { CallOptions } from '../../calls/caller.js';
import { type Observed, observedFrom } from '../../wire/observe-wire.js';

/** Reads the holders of a lock or election linearizably. */
export async function readHolders(rpc: AdminRpc, name: Buffer, options?: CallOptions): Promise<Observed> {
  const { response } = await rpc.read(CoordinationDefinition, 'describe', { name, limit: 1 }, options);
  return observedFrom({ header: response.header, queue: response.queues[0] });
}
