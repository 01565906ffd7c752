/** Reads and drains the instances of service registries, which are stored as `registry/SERVICE/ID`. */
import { cmp, type Instance, type InstanceState, put } from '@quorate/client';
import { Failure } from '../core/failure.js';
import { formatBytes } from '../output/text.js';
import { fieldsOf, readUnder, type Recipe, type Scope } from './recipes.js';

export interface ServiceInfo {
  readonly name: string;
  readonly instances: readonly (Instance & { readonly lease: string | undefined })[];
  /** True if the service has more keys than were read. */
  readonly isTruncated: boolean;
}

const STATES: readonly InstanceState[] = ['ready', 'failing', 'draining'];
/** How often a drain is tried while the instance keeps changing its own key. */
const DRAIN_ATTEMPTS_MAX = 5;

export const services: Recipe<ServiceInfo> = {
  noun: 'service',
  directory: 'registry/',
  keys: '[^/]+',
  async read(scope, name) {
    const { entries, more } = await readUnder(scope, `registry/${name}/`);
    const instances = entries.flatMap(({ key, value, lease }) => {
      const instance = instanceOf(fieldsOf(value));
      return instance === undefined ? [] : [{ id: formatBytes(key), ...instance, lease }];
    });
    return instances.length === 0 ? undefined : { name, instances, isTruncated: more };
  },
};

/** Interprets a record as the SDK's observers do: they ignore an invalid one, and treat `drain` as the state `draining`. */
function instanceOf(fields: Readonly<Record<string, unknown>>): Omit<Instance, 'id'> | undefined {
  const { address, metadata, drain } = fields;
  const state = STATES.find((known) => known === fields['state']);
  if (typeof address !== 'string' || state === undefined) return undefined;
  return {
    address,
    metadata: typeof metadata === 'object' ? { ...metadata } : {},
    state: drain === true ? 'draining' : state,
  };
}

/** Adds `drain` to the record of an instance, and keeps its lease. Returns false if it was already draining. */
export async function drainInstance(scope: Scope, service: string, id: string): Promise<boolean> {
  const client = await scope.client();
  const key = `registry/${service}/${id}`;
  for (let attempt = 0; attempt < DRAIN_ATTEMPTS_MAX; attempt += 1) {
    const kv = await client.kv.get(key);
    const fields = kv === null ? {} : fieldsOf(Buffer.from(kv.value));
    const state = instanceOf(fields)?.state;
    if (kv === null || state === undefined) {
      throw new Failure('notFound', `the service ${JSON.stringify(service)} has no instance ${JSON.stringify(id)}`);
    }
    if (state === 'draining') return false;
    const write = put(key, JSON.stringify({ ...fields, drain: true }), { keepLease: true });
    if ((await client.txn().if(cmp(key).modRevision.equals(kv.modRevision)).then(write).commit()).ok) return true;
  }
  throw new Failure('conditionFalse', 'nothing was written: the instance keeps changing', { outcome: 'notApplied' });
}
