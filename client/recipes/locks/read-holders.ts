import { CoordinationDefinition } from '../../../proto/gen/quorate/v1/coordination.ts';
import type { AdminRpc } from '../../admin/rpc.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { type Observed, observedFrom } from '../../wire/observe-wire.ts';

/** Reads the holders of a lock or election linearizably. */
export async function readHolders(rpc: AdminRpc, name: Buffer, options?: CallOptions): Promise<Observed> {
  const { response } = await rpc.read(CoordinationDefinition, 'describe', { name, limit: 1 }, options);
  return observedFrom({ header: response.header, queue: response.queues[0] });
}
