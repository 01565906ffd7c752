import type { ClientState } from './calls/caller.ts';
import { wrongType } from './core/argument-types.ts';
import type { WorkSet, WorkSetOptions } from './recipes/sets/work-set.ts';

/** A global symbol, because `workSet` can come from another copy of this package. */
const CREATE_WORK_SET = Symbol.for('@quorate/client/create-work-set');

/**
 * Returns a work set: each key under `prefix` is an item, which runs on one of the processes that call `run`.
 * It sends no request.
 *
 * @throws INVALID_ARGUMENT if `prefix` overlaps `work-sets/NAME/`.
 * @example
 * ```ts
 * const connectors = workSet(client, 'connectors', { prefix: 'tenants/', value: Tenant });
 * await client.keyspace('tenants/', { value: Tenant }).put('acme', { url });
 * await connectors.run((item) => pull(item.value.url, item.signal));
 * ```
 */
export function workSet<Value>(
  client: { readonly state: ClientState },
  name: string,
  options: WorkSetOptions<Value>,
): WorkSet<Value> {
  const create: unknown = Reflect.get(Object(client) as object, CREATE_WORK_SET);
  if (typeof create !== 'function') throw wrongType('workSet takes a client', client);
  return create(name, options) as WorkSet<Value>;
}

/** Makes `workSet(client, name, options)` return the result of `create`. */
export function defineWorkSets(
  client: object,
  create: (name: string, options: WorkSetOptions<unknown>) => WorkSet<unknown>,
): void {
  Object.defineProperty(client, CREATE_WORK_SET, { value: create });
}
