import { isRestAlias } from '../../../common/lock-names.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { StateMachine } from '../../state/state-machine.ts';

/** Removes the aliases of REST locks from the lock names of one lease. */
export function withoutAliases({ grants }: StateMachine, lease: bigint, names: readonly ByteString[]): ByteString[] {
  const all = new Set(names);
  return names.filter((name) => {
    if (!all.has(`mutex/${name}`)) return true;
    const { granted = [], waiting = [] } = grants.queue(name) ?? {};
    return ![...granted, ...waiting].some((entry) => entry.lease === lease && isRestAlias(name, entry));
  });
}
