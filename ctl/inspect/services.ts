/** Reads and drains the instances of service registries, which are stored as `registry/SERVICE/ID`. */
import { cmp, type Instance, put } from '../../client/index.ts';
import { REGISTRY_LAYOUT } from '../../common/recipes/layouts.ts';
import {
  instanceKey,
  type InstanceRecord,
  servicePrefix,
  toInstanceRecord,
  withDrainRequest,
} from '../../common/recipes/registry.ts';
import { Failure } from '../core/failure.ts';
import { formatBytes } from '../output/text.ts';
import { readUnder, type Recipe, type Scope } from './recipes.ts';

export interface ServiceInfo {
  readonly name: string;
  readonly instances: readonly (Instance & { readonly lease: string | undefined })[];
  /** True if the service has more keys than were read. */
  readonly isTruncated: boolean;
}

/** How often a drain is tried while the instance keeps changing its own key. */
const DRAIN_ATTEMPTS_MAX = 5;

export const services: Recipe<ServiceInfo> = {
  noun: 'service',
  ...REGISTRY_LAYOUT,
  async read(scope, name) {
    const { entries, more } = await readUnder(scope, servicePrefix(name));
    const instances = entries.flatMap(({ key, value, lease }) => {
      const instance = decodeInstance(value.toString());
      return instance === undefined ? [] : [{ id: formatBytes(key), ...instance, lease }];
    });
    return instances.length === 0 ? undefined : { name, instances, isTruncated: more };
  },
};

/** Returns undefined for a record that the SDK's observers ignore, or that cannot be printed. */
function decodeInstance(text: string): InstanceRecord | undefined {
  try {
    const value: unknown = JSON.parse(text);
    // This throws for a value that is nested too deeply to be printed.
    JSON.stringify(value);
    return toInstanceRecord(value);
  } catch {
    return undefined;
  }
}

/** Adds `drain` to the record of an instance, and keeps its lease. Returns false if it was already draining. */
export async function drainInstance(scope: Scope, service: string, id: string): Promise<boolean> {
  const client = await scope.client();
  const key = instanceKey(service, id);
  for (let attempt = 0; attempt < DRAIN_ATTEMPTS_MAX; attempt += 1) {
    const kv = await client.kv.get(key);
    const state = decodeInstance(kv?.text() ?? '')?.state;
    if (kv === null || state === undefined) {
      throw new Failure('notFound', `the service ${JSON.stringify(service)} has no instance ${JSON.stringify(id)}`);
    }
    if (state === 'draining') return false;
    const write = put(key, withDrainRequest(kv.text()), { keepLease: true });
    if ((await client.txn().if(cmp(key).modRevision.equals(kv.modRevision)).then(write).commit()).ok) return true;
  }
  throw new Failure('conditionFalse', 'nothing was written: the instance keeps changing', { outcome: 'notApplied' });
}
