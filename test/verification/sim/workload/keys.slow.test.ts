import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../server/lib/random.ts';
import type { Plan } from '../plan/plan-types.ts';
import { Keys } from './keys.ts';
import { drawMix, REGISTER_CLIENTS_MAX } from './mix.ts';

const random = seededRandom(1);

function keysFor(clients: number, callsPerKey: number): Keys {
  const plan: Plan = {
    seed: 1,
    voters: 3,
    spares: 0,
    clients,
    watchClients: 0,
    leaseClients: 0,
    grantClients: 0,
    sessionClients: 0,
    sdkGrantClients: 0,
    cronClients: 0,
    users: 0,
    faultyMs: 0,
    heartbeatMs: 100,
    electionMs: 1000,
    faults: {},
    snapshotCount: 10,
    snapshotCatchUpEntries: 10,
    applyPageEntriesMax: 10,
    appendBytesMax: 1000,
    inflightMessagesMax: 10,
  };
  return new Keys({ ...drawMix(plan, random), callsPerKey }, clients);
}

describe("the keys of the simulator's linearizability workload", () => {
  it('are each shared by a bounded number of clients, and every client uses one', () => {
    const keys = keysFor(8, 1_000_000);
    const clientsOf = new Map<string, Set<number>>();
    for (let context = 0; context < 4000; context += 1) {
      const key = keys.register(context % 8, random);
      clientsOf.set(key, (clientsOf.get(key) ?? new Set()).add(context % 8));
    }
    const all = [...clientsOf.values()];
    expect(Math.max(...all.map(({ size }) => size))).toBe(REGISTER_CLIENTS_MAX);
    expect(new Set(all.flatMap((clients) => [...clients])).size).toBe(8);
  });

  it('are replaced by new keys after a fixed number of calls, which keeps the history of each key short', () => {
    const keys = keysFor(1, 20);
    const first = keys.register(0, random);
    const sameSlot = (): string | undefined => {
      for (let tries = 0; tries < 100; tries += 1) {
        const key = keys.register(0, random);
        if (key.startsWith(first.slice(0, first.indexOf('.') + 1))) return key;
      }
      return undefined;
    };
    for (let calls = 0; calls < 20; calls += 1) {
      expect(sameSlot()).toBe(first);
      const compare = { key: first, target: 'mod', is: 'equal', operand: 0 } as const;
      const put = { kind: 'put', key: first, value: `${calls}` } as const;
      keys.called(calls % 2 === 0 ? put : { kind: 'txn', compares: [compare], success: [put], failure: [] });
    }
    const second = sameSlot();
    expect(second).toMatch(/\.1$/);
    for (let calls = 0; calls < 20; calls += 1) keys.called({ kind: 'deleteRange', key: first });
    expect(sameSlot()).toBe(second);
  });
});
