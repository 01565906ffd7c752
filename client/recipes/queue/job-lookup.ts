/** Finds a job by its ID in a member's index. */
import { KeyspaceDefinition } from '../../../proto/gen/quorate/v1/keyspace.ts';
import type { TimeLeft } from '../../calls/waiting.ts';
import type { Revision } from '../../core/ids.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import { boundsOf } from '../../wire/key-range.ts';
import { KeyValue } from '../../wire/key-value.ts';
import { withRetries } from '../runtime/retry.ts';
import type { QueueStore } from './queue-store.ts';

/** The result omits the lease. It is `unindexed` if the member runs 0.11.0, or has no memory for the index. */
export async function lookUpJob(
  { deps, prefix }: QueueStore,
  id: string,
  left: TimeLeft,
): Promise<KeyValue | undefined | 'unindexed'> {
  const { namespace } = deps.requests;
  const request = { prefix: Buffer.from(boundsOf(namespace, prefix).key), id: Buffer.from(id) };
  try {
    const { response } = await withRetries(deps, left(), (attempt) =>
      deps.admin.rpc.read(KeyspaceDefinition, 'findJob', request, attempt),
    );
    if (!response.isIndexed) return 'unindexed';
    if (response.kv === undefined) return undefined;
    const { key, value, createRevision, modRevision, version } = response.kv;
    const revisions = [Number(createRevision) as Revision, Number(modRevision) as Revision] as const;
    return new KeyValue(key.subarray(namespace?.length), value, ...revisions, Number(version), undefined);
  } catch (error) {
    if (isQuorateError(error, 'UNIMPLEMENTED')) return 'unindexed';
    throw error;
  }
}
