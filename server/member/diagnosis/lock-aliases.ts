import { isRestAlias } from '#common/lock-names.js';
import type { ByteString } from '../../lib/bytes.js';
import type { StateMachine } from '../../state/state-machine.js';

/** Removes the aliases of REST locks from the lock names of one lease. */
export function withoutAliases({ grants }: StateMachine, lease: bigint, names: readonly ByteString[]): ByteString[] {
  const all = new Set(names);
  return names.filter((name) => {
    if (!all.has(`mutex/${name}`)) return true;
    const { granted = [], waiting = [] } = grants.queue(name) ?? {};
    return ![...granted, ...waiting].some((entry) => entry.lease === lease && isRestAlias(name, entry));
  });
}
