/** Searches the locks for the web console, within the permissions of one user. Each search visits all current locks. */
import type { ClientLock } from '../http/console/console-port.js';
import type { ByteString } from '../lib/bytes.js';
import type { Caller } from '../state/model/caller.js';
import type { StateMachine } from '../state/state-machine.js';

/** The run of a schedule appends its time to the client's name. */
const RUN_TIME = /^ \d{4}-\d\d-\d\dT[\d:.]+Z$/;

export function mayReadLock(machine: StateMachine, caller: Caller, key: ByteString): boolean {
  return machine.authorize(caller, { kind: 'readGrants', key, rangeEnd: '' }) === undefined;
}

export function searchLocks(
  machine: StateMachine,
  caller: Caller,
  { prefix, part, limit }: { readonly prefix: ByteString; readonly part: ByteString; readonly limit: number },
): readonly ByteString[] {
  const found: ByteString[] = [];
  for (const name of machine.grants.names(prefix)) {
    if (found.length === limit || !name.startsWith(prefix)) break;
    if (name.includes(part) && mayReadLock(machine, caller, name)) found.push(name);
  }
  return found;
}

export function locksOfClient(
  machine: StateMachine,
  caller: Caller,
  client: ByteString,
  limit: number,
): readonly ClientLock[] {
  const { grants, sessions } = machine;
  const found: ClientLock[] = [];
  for (const name of grants.names()) {
    const { granted = [], waiting = [] } = grants.queue(name) ?? {};
    for (const { metadata, barsUntilMs, token, place, lease, grantedMs, cameMs } of [...granted, ...waiting]) {
      const isOwn =
        metadata === client || (metadata.startsWith(client) && RUN_TIME.test(metadata.slice(client.length)));
      if (!isOwn || barsUntilMs > 0 || !mayReadLock(machine, caller, name)) continue;
      const ageMs = sessions.timeMs - (token > 0 ? grantedMs : cameMs);
      if (found.push({ name, token, place, lease, ageMs }) === limit) return found;
    }
  }
  return found;
}
